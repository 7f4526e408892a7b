// Collects the commands for one call of the script, and answers them from its reply.
//
// A command travels in one of two forms. A check of plain limits (hard buckets and windows) needs only its cost, which
// stands beside its key. Any other command is "listed": it goes into a list, with all its arguments. The script runs
// the checks before the list. So once a key has a listed command, its checks are listed too, which keeps their order.

import type { Policy } from "../../../policy/policy.ts";
import type { CountFeed } from "../../../ports/count-feed.ts";
import { partsOf } from "../../../ports/parts.ts";
import { type Part, SPLIT_AGAIN } from "../../../ports/store.ts";
import type { Shards } from "../shards.ts";
import { readAnswer } from "./answer.ts";
import { lastCheckedState, readCheck } from "./check-answer.ts";
import { deliverAnswer, type Pending, rejectPending } from "./command.ts";
import { addCheck, type CallKey, encodeCall } from "./encode-call.ts";
import type { ListedCommand } from "./encode-command.ts";
import type { KeyNames } from "./key.ts";

/** The keys with the same limits. A policy has several such sections if overrides give its keys different limits. */
interface KeysOfPolicy {
  readonly policy: Policy;
  keys: CallKey[];
  /**
   * An index of the keys after the first, so that a lone check creates no map. They are found by the caller's string,
   * whose hash V8 has cached; a name in Redis would be a new string.
   */
  laterKeys: Map<string, CallKey> | undefined;
}

/** Shared by keys without checks, and by answered sections, to save an allocation. Do not write to it. */
const EMPTY: never[] = [];

/** A batch is filled by `add`, and sent as the result of `write`. It ends with `resolve`, `reject` or `dissolve`. */
export class ScriptBatch {
  /** Number of commands. A command counts each of its keys. */
  size = 0;
  /** Longest timeout of its policies, in milliseconds. The call is not sent later than that. */
  timeoutMs = 0;
  /** Whether Redis may drop the call after that timeout. It may not if a command has to run even if it is late. */
  mayBeDropped = true;
  /** The function that has assigned its keys to one server, if Redis has several. */
  readonly groupOf: Shards["groupOf"];
  readonly nameOf: KeyNames;

  readonly #byPolicy: KeysOfPolicy[] = [];
  /** All commands, in the order in which they were made. */
  #waiting: Pending[] = [];
  #listed: ListedCommand[] = [];

  constructor(nameOf: KeyNames, groupOf?: Shards["groupOf"]) {
    this.nameOf = nameOf;
    this.groupOf = groupOf;
  }

  /**
   * Adds a command. If `hashTag` throws, this throws too and adds nothing.
   * @param key the command's key, or its first one.
   * @returns false if it must go into the next call, because this one has a key of it under other limits.
   */
  add(policy: Policy, key: string, pending: Pending): boolean {
    const callKey = this.#findOrAddKey(policy, key);
    if (callKey === undefined) return false;

    // Only a check has no `command`.
    if (callKey.isListed || pending.command !== undefined || !policy.plain) {
      return this.#addListed(pending, partsFor(policy, key, pending));
    }

    addCheck(callKey, pending);
    this.#waiting.push(pending);
    this.size += 1;
    return true;
  }

  hasPolicy(matches: (policy: Policy) => boolean): boolean {
    return this.#byPolicy.some(({ policy }) => matches(policy));
  }

  #addListed(pending: Pending, parts: readonly Part[]): boolean {
    // If one key does not fit, the others stay in the call without commands. That does no harm.
    const keys = parts.map(({ policy, key }) => this.#findOrAddKey(policy, key));
    if (!keys.every((callKey) => callKey !== undefined)) return false;

    for (const [index, callKey] of keys.entries()) {
      this.#moveChecksToList(parts[index]!.policy, callKey);
    }
    this.#listed.push({ pending, parts, keys });
    if (!onlyDecides(pending)) this.mayBeDropped = false;

    this.#waiting.push(pending);
    this.size += parts.length;
    return true;
  }

  #moveChecksToList(policy: Policy, callKey: CallKey): void {
    for (const check of callKey.checks) {
      const parts = partsFor(policy, callKey.key, check);
      this.#listed.push({ pending: check, parts, keys: [callKey] });
    }
    callKey.checks = EMPTY;
    callKey.isListed = true;
  }

  /** Returns undefined if the call has this key under other limits. */
  #findOrAddKey(policy: Policy, key: string): CallKey | undefined {
    let ownSection: KeysOfPolicy | undefined;
    for (const section of this.#byPolicy) {
      if (section.policy.name !== policy.name) continue;

      const hasSameLimits =
        section.policy === policy || section.policy.identity === policy.identity;
      if (hasSameLimits) {
        ownSection = section;
      } else if (findKey(section, key)) {
        return undefined;
      }
    }

    const known = ownSection && findKey(ownSection, key);
    if (known !== undefined) return known;

    const name = this.nameOf(policy.name, key);
    const callKey = { key, name, checks: EMPTY, costsText: "", position: 0, isListed: false };
    if (ownSection === undefined) {
      this.#byPolicy.push({ policy, keys: [callKey], laterKeys: undefined });
      this.timeoutMs = Math.max(this.timeoutMs, policy.timeoutMs);
      // Under "hybrid", a check may be the payment for requests that were allowed on credit.
      if (policy.takesCredit) this.mayBeDropped = false;
    } else {
      ownSection.laterKeys ??= new Map();
      ownSection.laterKeys.set(key, callKey);
      ownSection.keys.push(callKey);
    }
    return callKey;
  }

  /**
   * Returns the call, as the arguments of a Redis command.
   * @param nowUs estimate of Redis' time, for calendar windows.
   * @param mayPack whether the client can read a reply that is not text.
   * @param deadlineMs on Redis' clock.
   */
  write(sha: string, nowUs: number, mayPack = false, deadlineMs?: number): string[] {
    // The batch stands in for its `nameOf` and `groupOf`, which saves an object.
    return encodeCall(sha, this.#byPolicy, this.#listed, this, nowUs, mayPack, deadlineMs);
  }

  /**
   * Answers all commands from the script's reply.
   * @throws if the reply is malformed; then no command is answered.
   */
  resolve(numbers: readonly number[], counts?: CountFeed): void {
    this.#readAnswers(numbers, counts);

    const waiting = this.#waiting;
    this.#dropReferences();
    for (const pending of waiting) {
      deliverAnswer(pending);
    }
  }

  /**
   * After a burst, V8 may allocate batches and commands in its old generation. Dead objects there keep young ones
   * alive, which doubled the time of garbage collection.
   */
  #dropReferences(): void {
    this.#waiting = [];
    this.#listed = [];
    for (const section of this.#byPolicy) {
      section.keys = EMPTY;
      section.laterKeys = undefined;
    }
  }

  #readAnswers(numbers: readonly number[], counts: CountFeed | undefined): void {
    // The first number is Redis' time. The answers follow it.
    const reply = { numbers, position: 1 };

    for (const { policy, keys } of this.#byPolicy) {
      for (const { key, checks } of keys) {
        for (const check of checks) {
          check.answer = readCheck(policy, key, check, reply);
        }
        if (checks.length > 0) counts?.publish(policy, key, lastCheckedState);
      }
    }

    for (const { pending, parts } of this.#listed) {
      pending.answer =
        pending.command === undefined
          ? readAnswer(pending.isPeek ? "peek" : "take", parts, reply, counts)?.decision
          : readAnswer(pending.command.kind, parts, reply, counts);
    }

    if (reply.position !== numbers.length) {
      throw new Error(`the script returned ${numbers.length} numbers, not ${reply.position}`);
    }
  }

  /**
   * Takes the batch apart if its keys have turned out to be on different servers. It passes the commands of single keys
   * to `add`, in their order for each key. A command of several keys is rejected, so that its caller splits it again.
   */
  dissolve(add: (policy: Policy, key: string, pending: Pending) => void): void {
    const addOrReject = (policy: Policy, key: string, pending: Pending) => {
      try {
        add(policy, key, pending);
      } catch (error) {
        rejectPending(pending, error);
      }
    };

    for (const { policy, keys } of this.#byPolicy) {
      for (const { key, checks } of keys) {
        for (const check of checks) {
          addOrReject(policy, key, check);
        }
      }
    }

    for (const { pending, parts } of this.#listed) {
      if (parts.length > 1) {
        rejectPending(pending, SPLIT_AGAIN);
      } else {
        const { policy, key } = parts[0]!;
        addOrReject(policy, key, pending);
      }
    }
  }

  /** Rejects all commands. */
  reject(error: unknown): void {
    for (const pending of this.#waiting) {
      rejectPending(pending, error);
    }
  }
}

/** Whether it only asks for a decision. Any other command, such as a refund, records something that has happened. */
function onlyDecides({ command }: Pending): boolean {
  if (command === undefined) return true;
  return command.kind === "take" && !command.chargeDenied && command.served === undefined;
}

function findKey({ keys, laterKeys }: KeysOfPolicy, key: string): CallKey | undefined {
  return keys[0]!.key === key ? keys[0] : laterKeys?.get(key);
}

/** A part is one key of a command, with its cost. A check has exactly one. */
function partsFor(policy: Policy, key: string, pending: Pending): readonly Part[] {
  const { command } = pending;
  return command === undefined ? [{ policy, key, cost: pending.cost }] : partsOf(command);
}
