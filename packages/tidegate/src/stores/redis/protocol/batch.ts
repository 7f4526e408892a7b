// One call of the script: commands for any number of keys, those of each key in the order in which they were made.
// lua/main.lua documents the call and its reply. Plain checks, the most frequent commands, are written and read here.

import { longestWait } from "../../../algorithms/decide.ts";
import { isBucket } from "../../../algorithms/dispatch.ts";
import { createState } from "../../../algorithms/state/state.ts";
import { createHinted, withLimits } from "../../../decisions/create-decision.ts";
import { type Decision, withCrossed } from "../../../decisions/decision.ts";
import { MAX_WIDTH, type Policy } from "../../../policy/policy.ts";
import { partsOf, withoutUnit } from "../../../ports/parts.ts";
import { type Outcome, type Part, SPLIT_AGAIN } from "../../../ports/store.ts";
import type { NumberReader } from "../../part-answer.ts";
import { reusedId } from "../../request-identity.ts";
import type { Shards } from "../shards.ts";
import { readAnswer, readCrossed, readReplyPrefix } from "./answer.ts";
import {
  idOf,
  type ListedCommand,
  type Pending,
  type PendingCheck,
  writeCommand,
} from "./command.ts";
import { type EncodedPolicy, HOUR_US, writePolicy } from "./encode-policy.ts";
import { type KeyNames, recordKey, waiterKey } from "./key.ts";

/** A key of the call. */
interface KeyCommands {
  readonly key: string;
  /** Redis key of the policy key. */
  readonly name: string;
  /** Its plain checks. Empty if it is listed. */
  checks: PendingCheck[];
  /** These as the script reads them, with commas between them. */
  text: string;
  /** Position in KEYS. */
  position: number;
  /** Whether its commands are in the list of the call. */
  isListed: boolean;
}

/** Shared by keys without commands, and by answered groups. Do not write to it. */
const NONE: never[] = [];

/** The keys with the same limits. */
interface PolicyGroup {
  readonly policy: Policy;
  keys: KeyCommands[];
  /**
   * The keys after the first, so that a lone check creates no map. V8 has cached the hash of the caller's string; a
   * Redis name is a new string.
   */
  others: Map<string, KeyCommands> | undefined;
}

/** Arguments of a call before its keys. */
const HEAD = 3;

const encodedPolicies = new WeakMap<Policy, EncodedPolicy>();

export class ScriptBatch {
  /** Number of commands. A command counts each of its keys. */
  size = 0;
  /** Longest timeout of its policies, in milliseconds. The call is not sent later than that. */
  timeoutMs = 0;
  readonly #nameOf: KeyNames;
  /** A policy has several if overrides give its keys different limits. */
  readonly #groups: PolicyGroup[] = [];
  /** All commands, in the order in which they were made. */
  #all: Pending[] = [];
  /** The commands that need the general form. */
  #listed: ListedCommand[] = [];
  /** The function by which its keys were chosen to be on one server, if any. */
  readonly groupOf: Shards["groupOf"];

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
    const commands = this.#find(policy, key);
    if (commands === undefined) return false;
    if (commands.isListed || pending.command !== undefined || !policy.plain)
      return this.#addListed(pending, partsFor(policy, key, pending));
    // An empty list would reserve room for 17 commands with its first one.
    if (commands.checks.length === 0) commands.checks = [pending];
    else commands.checks.push(pending);
    commands.text += `${commands.text === "" ? "" : ","}${pending.isPeek ? -1 : pending.cost}`;
    this.#all.push(pending);
    this.size += 1;
    return true;
  }

  #addListed(pending: Pending, parts: readonly Part[]): boolean {
    // If one fails, the call has the others without commands, which does nothing.
    const keys = parts.map(({ policy, key }) => this.#find(policy, key));
    if (!keys.every((commands) => commands !== undefined)) return false;
    for (const [index, commands] of keys.entries()) {
      const { policy, key } = parts[index]!;
      for (const earlier of commands.checks) {
        this.#listed.push({
          pending: earlier,
          parts: partsFor(policy, key, earlier),
          keys: [commands],
        });
      }
      commands.checks = NONE;
      commands.isListed = true;
    }
    this.#listed.push({ pending, parts, keys });
    this.#all.push(pending);
    this.size += parts.length;
    return true;
  }

  /** Returns the commands of a key; undefined if the call has some for this key under other limits. */
  #find(policy: Policy, key: string): KeyCommands | undefined {
    let ownGroup: PolicyGroup | undefined;
    for (const group of this.#groups) {
      if (group.policy.name !== policy.name) continue;
      if (group.policy === policy || group.policy.identity === policy.identity) ownGroup = group;
      else if (findIn(group, key)) return undefined;
    }
    const known = ownGroup && findIn(ownGroup, key);
    if (known !== undefined) return known;
    const name = this.#nameOf(policy.name, key);
    const commands = { key, name, checks: NONE, text: "", position: 0, isListed: false };
    if (ownGroup === undefined) {
      this.#groups.push({ policy, keys: [commands], others: undefined });
      this.timeoutMs = Math.max(this.timeoutMs, policy.timeoutMs);
      return commands;
    }
    ownGroup.others ??= new Map();
    ownGroup.others.set(key, commands);
    ownGroup.keys.push(commands);
    return commands;
  }

  /**
   * Returns the call, as the arguments of a Redis command.
   * @param nowUs estimate of Redis' time, for calendar windows.
   * @param mayPack whether the client can read a reply that is not text.
   */
  write(sha: string, nowUs: number, mayPack = false): string[] {
    const args = ["EVALSHA", sha, ""];
    for (const group of this.#groups) {
      for (const commands of group.keys) commands.position = args.push(commands.name) - HEAD;
    }
    const list = this.#listed.length === 0 ? undefined : this.#writeList(args);
    const hour = Math.floor(nowUs / HOUR_US);
    let policies = "";
    let endHour: number | false = false;
    for (const { policy, keys: groupKeys } of this.#groups) {
      let text = encodedPolicies.get(policy);
      if (text?.hour !== hour) {
        text = writePolicy(policy, hour);
        encodedPolicies.set(policy, text);
      }
      if (text.hasCalendar) endHour = hour + 2;
      policies += policies === "" ? text.json : `,"",${text.json}`;
      for (const commands of groupKeys) {
        const count = commands.checks.length;
        const commandText = commands.text === "1" ? ",true" : `,${commands.text}`;
        policies += count === 0 ? ",false" : count === 1 ? commandText : `,[${commands.text}]`;
        if (commands.isListed)
          for (const suffix of text.suffixes) args.push(commands.name + suffix);
      }
    }
    args[HEAD - 1] = String(args.length - HEAD);
    args.push(`[${mayPack},${endHour},${policies}]`);
    if (list !== undefined) args.push(list);
    return args;
  }

  /** Returns the list of commands as JSON, and appends the Redis keys of their records to `args`. */
  #writeList(args: string[]): string {
    const records = new Map<string, number>();
    const recordOf = (part: Part, id?: string) => {
      const name =
        id === undefined
          ? waiterKey(this.#nameOf(part.policy.name, part.key), part.policy.choice)
          : recordKey(this.#ownerOf(part), id);
      if (!records.has(name)) records.set(name, args.push(name) - HEAD);
      return records.get(name)!;
    };
    const list: unknown[] = [0];
    for (const command of this.#listed) writeCommand(list, command, recordOf);
    list[0] = args.length - HEAD;
    return JSON.stringify(list);
  }

  /** Returns the Redis key to which the records of a part belong. */
  #ownerOf({ policy, key }: Part): string {
    const shared = this.#nameOf(withoutUnit(policy.name), key);
    if (this.groupOf === undefined) return shared;
    // Behind a proxy that ignores hash tags, each unit is a group with a record of its own.
    const keyName = this.#nameOf(policy.name, key);
    return keyName === shared || this.groupOf(keyName) === this.groupOf(shared) ? shared : keyName;
  }

  /**
   * Answers all commands from the script's reply.
   * @throws if the reply is malformed; then no command is answered.
   */
  resolve(numbers: readonly number[]): void {
    const reply = { numbers, position: 1 };
    for (const { policy, keys } of this.#groups) {
      for (const { key, checks } of keys) {
        for (const check of checks) check.answer = readCheck(policy, key, check, reply);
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
    // After a burst, V8 may allocate batches and commands in its old generation. Dead objects there keep young ones
    // alive, which doubled the time of garbage collection. So drop their references.
    for (const group of this.#groups) {
      group.keys = NONE;
      group.others = undefined;
    }
    const all = this.#all;
    this.#all = [];
    this.#listed = [];
    for (const pending of all) {
      const { command, answer, resolve, reject } = pending;
      if (resolve === undefined) continue;
      pending.answer = pending.resolve = pending.reject = undefined;
      if (answer === undefined) reject!(reusedId(idOf(command)));
      else resolve(answer as Decision & Outcome);
    }
  }

  /** Passes the commands of single keys to `add`, in their order for each key. The others are rejected. */
  dissolve(add: (policy: Policy, key: string, pending: Pending) => void): void {
    const addOrReject = (policy: Policy, key: string, pending: Pending) => {
      try {
        add(policy, key, pending);
      } catch (error) {
        fail(pending, error);
      }
    };
    for (const { policy, keys } of this.#groups) {
      for (const { key, checks } of keys)
        for (const check of checks) addOrReject(policy, key, check);
    }
    for (const { pending, parts } of this.#listed) {
      if (parts.length > 1) fail(pending, SPLIT_AGAIN);
      else addOrReject(parts[0]!.policy, parts[0]!.key, pending);
    }
  }

  /** Rejects all commands. */
  reject(error: unknown): void {
    for (const pending of this.#all) fail(pending, error);
  }
}

function fail(pending: Pending, error: unknown): void {
  pending.error = error;
  pending.reject?.(error);
}

function findIn({ keys, others }: PolicyGroup, key: string): KeyCommands | undefined {
  return keys[0]!.key === key ? keys[0] : others?.get(key);
}

function partsFor(policy: Policy, key: string, pending: Pending): readonly Part[] {
  const { command } = pending;
  return command === undefined ? [{ policy, key, cost: pending.cost }] : partsOf(command);
}

/** Receives the numbers of each checked key. */
const state = { ...createState(new Float64Array(MAX_WIDTH), 0) };

function readCheck(
  policy: Policy,
  key: string,
  check: PendingCheck,
  reply: NumberReader,
): Decision {
  const { numbers } = reply;
  const { numbers: scratch } = state;
  const now = numbers[0]!;
  const { blockedUs, held } = readReplyPrefix(reply);
  const taken = numbers[reply.position]! % 2 !== 0;
  let offset = 0;
  let odd = taken ? 1 : 0;
  for (const limit of policy.limits) {
    scratch[offset] = now + (numbers[reply.position]! - odd) / 2;
    reply.position += 1;
    odd = 0;
    // A bucket whose units return after whole microseconds needs one number only.
    scratch[offset + 1] = 0;
    if (!isBucket(limit) || limit.partUs > 0) {
      for (let number = 1; number < limit.width; number += 1) {
        const value = numbers[reply.position]!;
        scratch[offset + number] = Math.abs(value);
        reply.position += 1;
        if (value >= 0) continue;
        // A negated number is followed only by zeros, which the reply leaves out.
        scratch.fill(0, offset + number + 1, offset + limit.width);
        break;
      }
    }
    offset += limit.width;
  }
  state.now = now;
  const { cost, isPeek } = check;
  const wait = taken ? 0 : Math.max(longestWait(policy.limits, state, cost), blockedUs);
  if (!taken && wait === 0 && !isPeek)
    throw new Error("the script denied a request within the limits");
  const verdict = { cost, wait, taken, blockedUs, source: "store" } as const;
  const decision = createHinted(policy, key, state, verdict, held);
  const crossed =
    policy.thresholds && readCrossed({ policy, key, cost: taken ? cost : 0 }, state, reply);
  if (isPeek) return withLimits(decision, policy, state);
  return withCrossed(decision, crossed);
}
