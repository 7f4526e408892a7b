import type { Policy } from "../../../policy/policy.ts";
import { partsOf, withoutUnit } from "../../../ports/parts.ts";
import { type Part, SPLIT_AGAIN } from "../../../ports/store.ts";
import type { Shards } from "../shards.ts";
import { readAnswer } from "./answer.ts";
import { readCheck } from "./check-answer.ts";
import { deliverAnswer, type Pending, type PendingCheck, rejectPending } from "./command.ts";
import { type ListedCommand, writeCommand } from "./encode-command.ts";
import { encodePolicy } from "./encode-policy.ts";
import { type KeyNames, recordKey, waiterKey } from "./key.ts";

/** A key of the call. */
interface BatchKey {
  readonly key: string;
  /** Its name in Redis. */
  readonly name: string;
  /** Its checks in the short form. Empty if it is listed. */
  checks: PendingCheck[];
  /** Their costs, with commas between them. */
  costsText: string;
  /** Its position in KEYS, from 1. It is set when the call is written. */
  position: number;
  /** Whether its commands are in the list. */
  isListed: boolean;
}

/** The keys with the same limits. A policy has several groups if overrides give its keys different limits. */
interface PolicyGroup {
  readonly policy: Policy;
  keys: BatchKey[];
  /**
   * The keys after the first, so that a lone check creates no map. They are found by the caller's string, whose hash V8
   * has cached; a name in Redis would be a new string.
   */
  others: Map<string, BatchKey> | undefined;
}

/** Shared by keys without checks, and by answered groups. Do not write to it. */
const NONE: never[] = [];

/** A call begins with EVALSHA, the hash of the script, and the number of keys. */
const KEY_COUNT_INDEX = 2;
const ARGUMENTS_BEFORE_KEYS = 3;

const PEEK_COST = -1;

export class ScriptBatch {
  /** Number of commands. A command counts each of its keys. */
  size = 0;
  /** Longest timeout of its policies, in milliseconds. The call is not sent later than that. */
  timeoutMs = 0;
  /** The function by which its keys were chosen to be on one server, if any. */
  readonly groupOf: Shards["groupOf"];

  readonly #nameOf: KeyNames;
  readonly #groups: PolicyGroup[] = [];
  /** All commands, in the order in which they were made. */
  #all: Pending[] = [];
  #listed: ListedCommand[] = [];

  constructor(nameOf: KeyNames, groupOf?: Shards["groupOf"]) {
    this.#nameOf = nameOf;
    this.groupOf = groupOf;
  }

  /**
   * Adds a command. If `hashTag` throws, this throws too and adds nothing.
   * @param key the command's key, or its first one.
   * @returns false if it must go into the next call, because this one has a key of it under other limits.
   */
  add(policy: Policy, key: string, pending: Pending): boolean {
    const batchKey = this.#findOrAddKey(policy, key);
    if (batchKey === undefined) return false;
    if (batchKey.isListed || pending.command !== undefined || !policy.plain) {
      return this.#addListed(pending, partsFor(policy, key, pending));
    }

    const cost = pending.isPeek ? PEEK_COST : pending.cost;
    if (batchKey.checks.length === 0) {
      // To push to an empty list would reserve room for 17 checks.
      batchKey.checks = [pending];
      batchKey.costsText = `${cost}`;
    } else {
      batchKey.checks.push(pending);
      batchKey.costsText += `,${cost}`;
    }

    this.#all.push(pending);
    this.size += 1;
    return true;
  }

  #addListed(pending: Pending, parts: readonly Part[]): boolean {
    // If one key does not fit, the others stay in the call without commands. That does no harm.
    const keys = parts.map(({ policy, key }) => this.#findOrAddKey(policy, key));
    if (!keys.every((batchKey) => batchKey !== undefined)) return false;

    for (const [index, batchKey] of keys.entries()) {
      this.#moveChecksToList(parts[index]!.policy, batchKey);
    }
    this.#listed.push({ pending, parts, keys });

    this.#all.push(pending);
    this.size += parts.length;
    return true;
  }

  #moveChecksToList(policy: Policy, batchKey: BatchKey): void {
    for (const check of batchKey.checks) {
      const parts = partsFor(policy, batchKey.key, check);
      this.#listed.push({ pending: check, parts, keys: [batchKey] });
    }
    batchKey.checks = NONE;
    batchKey.isListed = true;
  }

  /** Returns undefined if the call has this key under other limits. */
  #findOrAddKey(policy: Policy, key: string): BatchKey | undefined {
    let ownGroup: PolicyGroup | undefined;
    for (const group of this.#groups) {
      if (group.policy.name !== policy.name) continue;

      if (group.policy === policy || group.policy.identity === policy.identity) {
        ownGroup = group;
      } else if (findKey(group, key)) {
        return undefined;
      }
    }

    const known = ownGroup && findKey(ownGroup, key);
    if (known !== undefined) return known;

    const name = this.#nameOf(policy.name, key);
    const batchKey = { key, name, checks: NONE, costsText: "", position: 0, isListed: false };
    if (ownGroup === undefined) {
      this.#groups.push({ policy, keys: [batchKey], others: undefined });
      this.timeoutMs = Math.max(this.timeoutMs, policy.timeoutMs);
    } else {
      ownGroup.others ??= new Map();
      ownGroup.others.set(key, batchKey);
      ownGroup.keys.push(batchKey);
    }
    return batchKey;
  }

  /**
   * Returns the call, as the arguments of a Redis command.
   * @param nowUs estimate of Redis' time, for calendar windows.
   * @param mayPack whether the client can read a reply that is not text.
   */
  write(sha: string, nowUs: number, mayPack = false): string[] {
    const args = ["EVALSHA", sha, ""];

    // KEYS has three sections, in this order: the keys of the policies, the records, and the logs and permits.
    for (const group of this.#groups) {
      for (const batchKey of group.keys) {
        batchKey.position = appendKey(args, batchKey.name);
      }
    }
    const list = this.#listed.length === 0 ? undefined : this.#writeList(args);
    const policies = this.#writePolicies(args, nowUs, mayPack);

    args[KEY_COUNT_INDEX] = String(args.length - ARGUMENTS_BEFORE_KEYS);
    args.push(policies);
    if (list !== undefined) args.push(list);
    return args;
  }

  /** Returns the list as JSON, and appends the Redis keys of its records and waiters to `args`. */
  #writeList(args: string[]): string {
    const positions = new Map<string, number>();
    const findRecord = (part: Part, id?: string) => {
      const name =
        id === undefined
          ? waiterKey(this.#nameOf(part.policy.name, part.key), part.policy.choice)
          : recordKey(this.#ownerOfRecords(part), id);
      const position = positions.get(name) ?? appendKey(args, name);
      positions.set(name, position);
      return position;
    };

    // The list begins with the number of keys that the script reads at once, which is known only afterwards.
    const list: unknown[] = [0];
    for (const command of this.#listed) {
      writeCommand(list, command, findRecord);
    }
    list[0] = args.length - ARGUMENTS_BEFORE_KEYS;
    return JSON.stringify(list);
  }

  /**
   * Returns the policies and their checks as JSON (lua/policies.lua), and appends the Redis keys of their logs and
   * permits to `args`. The JSON is joined by hand, because the text of each policy is cached.
   */
  #writePolicies(args: string[], nowUs: number, mayPack: boolean): string {
    let json = "";
    let calendarsEndHour: number | false = false;

    for (const { policy, keys } of this.#groups) {
      const encoded = encodePolicy(policy, nowUs);
      if (encoded.calendarsEndHour !== undefined) calendarsEndHour = encoded.calendarsEndHour;
      json += json === "" ? encoded.json : `,"",${encoded.json}`;

      for (const batchKey of keys) {
        json += encodeChecks(batchKey);
        if (!batchKey.isListed) continue;

        for (const suffix of encoded.suffixes) {
          args.push(batchKey.name + suffix);
        }
      }
    }
    return `[${mayPack},${calendarsEndHour},${json}]`;
  }

  /** Returns the Redis key after which the records of a part are named. All units of a policy key share them. */
  #ownerOfRecords({ policy, key }: Part): string {
    const shared = this.#nameOf(withoutUnit(policy.name), key);
    if (this.groupOf === undefined) return shared;

    // Behind a proxy that ignores hash tags, each unit is a group with a record of its own.
    const own = this.#nameOf(policy.name, key);
    return own === shared || this.groupOf(own) === this.groupOf(shared) ? shared : own;
  }

  /**
   * Answers all commands from the script's reply.
   * @throws if the reply is malformed; then no command is answered.
   */
  resolve(numbers: readonly number[]): void {
    this.#readAnswers(numbers);

    // After a burst, V8 may allocate batches and commands in its old generation. Dead objects there keep young ones
    // alive, which doubled the time of garbage collection. So drop their references.
    const all = this.#all;
    this.#all = [];
    this.#listed = [];
    for (const group of this.#groups) {
      group.keys = NONE;
      group.others = undefined;
    }

    for (const pending of all) {
      deliverAnswer(pending);
    }
  }

  #readAnswers(numbers: readonly number[]): void {
    // The answers follow the time of the reply.
    const reply = { numbers, position: 1 };

    for (const { policy, keys } of this.#groups) {
      for (const { key, checks } of keys) {
        for (const check of checks) {
          check.answer = readCheck(policy, key, check, reply);
        }
      }
    }

    for (const { pending, parts } of this.#listed) {
      pending.answer =
        pending.command === undefined
          ? readAnswer(pending.isPeek ? "peek" : "take", parts, reply)?.decision
          : readAnswer(pending.command.kind, parts, reply);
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

    for (const { policy, keys } of this.#groups) {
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
    for (const pending of this.#all) {
      rejectPending(pending, error);
    }
  }
}

/** Returns the position of the new key in KEYS. */
function appendKey(args: string[], name: string): number {
  args.push(name);
  return args.length - ARGUMENTS_BEFORE_KEYS;
}

/** Returns the JSON for the checks of a key, after a comma. Redis reads `true` faster than the usual cost of 1. */
function encodeChecks({ checks, costsText }: BatchKey): string {
  if (checks.length === 0) return ",false";
  if (checks.length > 1) return `,[${costsText}]`;
  return costsText === "1" ? ",true" : `,${costsText}`;
}

function findKey({ keys, others }: PolicyGroup, key: string): BatchKey | undefined {
  return keys[0]!.key === key ? keys[0] : others?.get(key);
}

function partsFor(policy: Policy, key: string, pending: Pending): readonly Part[] {
  const { command } = pending;
  return command === undefined ? [{ policy, key, cost: pending.cost }] : partsOf(command);
}
