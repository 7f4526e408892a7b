// One call of the script: commands for any number of keys, those of each key in the order in which they were made, and
// takes of several keys. lua/main.lua documents the call and its reply. Plain checks, the most frequent commands, are
// written and read here.

import { longestWait } from "../../algorithms/decide.ts";
import type { Limit } from "../../algorithms/dispatch.ts";
import { createState, type State } from "../../algorithms/state.ts";
import { createDecision, type Decision, withLimits } from "../../decision.ts";
import type { Policy } from "../../policy/policy.ts";
import type { Outcome, TakeCommand } from "../../ports/store.ts";
import { reusedId } from "../request-identity.ts";
import { type Reply, readAnswer } from "./answer.ts";
import {
  idOf,
  isShortLease,
  leaseText,
  type Pending,
  type PendingCheck,
  type PendingCommand,
  partsOf,
  writeCommand,
  writeTake,
} from "./command.ts";
import { entriesKey, type KeyNames } from "./key.ts";

/** The commands of one key. */
interface KeyCommands {
  /** Redis key of the policy key. */
  readonly name: string;
  list: Pending[];
  /** Position in KEYS. */
  position: number;
  /** Whether all of them are checks of plain limits. */
  isPlain: boolean;
  /** Whether a take of several keys includes this one. Later commands must then go into the next call. */
  isTaken: boolean;
}

/** Shared by keys without commands. Do not write to it. */
const NONE: Pending[] = [];

/** The keys with the same limits. V8 has cached the hash of the caller's string; a Redis name is a new string. */
interface Group {
  readonly policy: Policy;
  readonly keys: Map<string, KeyCommands>;
}

export class Batch {
  /** Number of commands. A take counts each of its keys. */
  size = 0;
  /** Longest deadline of its policies, in milliseconds. The call is not sent later than that. */
  deadlineMs = 0;
  readonly #nameOf: KeyNames;
  readonly #groups: Group[] = [];
  /** By policy name. Overrides give its keys different limits. */
  readonly #byName = new Map<string, Group[]>();
  readonly #takes: PendingCommand<TakeCommand>[] = [];

  constructor(nameOf: KeyNames) {
    this.#nameOf = nameOf;
  }

  /**
   * Adds a command. If `hashTag` throws, this throws too and adds nothing.
   * @param key the command's key, or the first one of a take.
   * @returns false if it must go into the next call, to keep the order of the commands for one key.
   */
  add(policy: Policy, key: string, pending: Pending): boolean {
    const { command } = pending;
    if (command?.kind === "take" && command.parts.length > 1) {
      return this.#addTake(pending as PendingCommand<TakeCommand>);
    }
    const commands = this.#find(policy, key);
    if (commands === undefined || commands.isTaken) return false;
    // An empty list would reserve room for 17 commands with its first one.
    if (commands.list.length === 0) commands.list = [pending];
    else commands.list.push(pending);
    if (command !== undefined) commands.isPlain = false;
    this.size += 1;
    return true;
  }

  #addTake(pending: PendingCommand<TakeCommand>): boolean {
    const { parts } = pending.command;
    // If one fails, the call has the others without commands, which does nothing.
    const all = parts.map(({ policy, key }) => this.#find(policy, key));
    if (all.includes(undefined)) return false;
    for (const commands of all) commands!.isTaken = true;
    this.#takes.push(pending);
    this.size += parts.length;
    return true;
  }

  /** Returns the commands of a key; undefined if the call has some for this key under other limits. */
  #find(policy: Policy, key: string): KeyCommands | undefined {
    let own: Group | undefined;
    for (const group of this.#byName.get(policy.name) ?? []) {
      if (group.policy === policy || group.policy.identity === policy.identity) own = group;
      else if (group.keys.has(key)) return undefined;
    }
    let commands = own?.keys.get(key);
    if (commands === undefined) {
      const name = this.#nameOf(policy.name, key);
      commands = { name, list: NONE, position: 0, isPlain: policy.plain, isTaken: false };
      (own ?? this.#open(policy)).keys.set(key, commands);
    }
    return commands;
  }

  #open(policy: Policy): Group {
    const group = { policy, keys: new Map() };
    this.#groups.push(group);
    const same = this.#byName.get(policy.name);
    if (same === undefined) this.#byName.set(policy.name, [group]);
    else same.push(group);
    this.deadlineMs = Math.max(this.deadlineMs, policy.deadlineMs);
    return group;
  }

  /**
   * Returns the call's KEYS and ARGV.
   * @param nowUs estimate of Redis' time, for calendar windows.
   */
  write(nowUs: number): { readonly keys: readonly string[]; readonly args: readonly string[] } {
    const keys: string[] = [];
    for (const group of this.#groups) {
      for (const commands of group.keys.values()) commands.position = keys.push(commands.name);
    }
    const args = [String(this.#groups.length)];
    for (const { policy, keys: own } of this.#groups) {
      args.push(policy.rules, capacitiesOf(policy, nowUs), String(own.size));
      for (const commands of own.values()) args.push(this.#textOf(policy, commands, keys));
    }
    if (this.#takes.length > 0) args.push(this.#writeTakes(keys));
    return { keys, args };
  }

  /** Returns the commands of one key as the script reads them. Appends the other Redis keys that they use to `keys`. */
  #textOf(policy: Policy, commands: KeyCommands, keys: string[]): string {
    const { name, list, isPlain, isTaken } = commands;
    const [first] = list;
    if (first !== undefined && isPlain) {
      return list.length === 1 ? costOf(first) : list.map(costOf).join(",");
    }
    if (list.length === 1 && isShortLease(first!.command)) return leaseText(first!.command);
    if (first !== undefined || isTaken) pushEntries(policy, name, keys);
    if (first === undefined) return "";
    return JSON.stringify(
      list.map((pending) => writeCommand(policy, name, pending, keys, this.#nameOf)),
    );
  }

  #writeTakes(keys: string[]): string {
    const takes = this.#takes.map(({ command }) => {
      const places = command.parts.map((part) => this.#find(part.policy, part.key)!);
      return writeTake(command, places, keys);
    });
    return JSON.stringify(takes);
  }

  /**
   * Answers all commands from the script's reply.
   * @throws if the reply is malformed; then no command is answered.
   */
  resolve(numbers: readonly number[]): void {
    const reply: Reply = { numbers, position: 1 };
    const answers: (Decision | Outcome | undefined)[] = [];
    for (const { policy, keys } of this.#groups) {
      const state = createState(new Float64Array(policy.width), numbers[0]!);
      for (const [key, { list, isPlain }] of keys) {
        for (const pending of list) {
          answers.push(
            isPlain
              ? readCheck(policy, key, pending as PendingCheck, reply, state)
              : readOther(policy, key, pending, reply),
          );
        }
      }
    }
    for (const { command } of this.#takes) answers.push(readAnswer("take", command.parts, reply));
    if (reply.position !== numbers.length) {
      throw new Error(`the script returned ${numbers.length} numbers, not ${reply.position}`);
    }
    let index = 0;
    this.#forEach((pending) => {
      const answer = answers[index];
      index += 1;
      if (answer === undefined) pending.reject(reusedId(idOf(pending.command)));
      else pending.resolve(answer as Decision & Outcome);
    });
  }

  /** Rejects all commands. */
  reject(error: unknown): void {
    this.#forEach((pending) => pending.reject(error));
  }

  /** Visits all commands in the order of their answers. */
  #forEach(visit: (pending: Pending) => void): void {
    for (const { keys } of this.#groups) {
      for (const { list } of keys.values()) for (const pending of list) visit(pending);
    }
    for (const pending of this.#takes) visit(pending);
  }
}

/** Returns the capacities of a policy as the script reads them. */
function capacitiesOf({ limits }: Policy, nowUs: number): string {
  return limits.length === 1
    ? capacityOf(limits[0]!, nowUs)
    : limits.map((one) => capacityOf(one, nowUs)).join(";");
}

function capacityOf(limit: Limit, nowUs: number): string {
  const text = limit.soft ? `${limit.limit}s` : String(limit.limit);
  if (limit.algorithm === "concurrency" || limit.algorithm === "block") {
    return `${text}:${limit.windowUs}`;
  }
  if (limit.algorithm !== "calendar-window") return text;
  return `${text}:${limit.calendar.boundariesAround(nowUs).join(",")}`;
}

function costOf(check: Pending): string {
  const { cost, consume } = check as PendingCheck;
  return consume ? String(cost) : `?${cost}`;
}

/** Appends the Redis keys of a key's logs and permits. */
function pushEntries({ limits }: Policy, name: string, keys: string[]): void {
  for (const [index, limit] of limits.entries()) {
    const { algorithm } = limit;
    if (algorithm === "sliding-log" || algorithm === "concurrency") {
      keys.push(entriesKey(name, limits, index));
    }
  }
}

/** @param state receives the key's numbers; reused for each check. */
function readCheck(
  policy: Policy,
  key: string,
  check: PendingCheck,
  reply: Reply,
  state: State,
): Decision {
  const { numbers } = reply;
  const now = numbers[0]!;
  const taken = numbers[reply.position]! % 2 !== 0;
  let offset = 0;
  let odd = taken ? 1 : 0;
  for (const limit of policy.limits) {
    state.numbers[offset] = now + (numbers[reply.position]! - odd) / 2;
    reply.position += 1;
    odd = 0;
    if (!("partUs" in limit) || limit.partUs > 0) {
      for (let number = 1; number < limit.width; number += 1) {
        state.numbers[offset + number] = numbers[reply.position]!;
        reply.position += 1;
      }
    }
    offset += limit.width;
  }
  const { cost, consume } = check;
  const wait = taken ? 0 : longestWait(policy.limits, state, cost);
  if (!taken && wait === 0 && consume)
    throw new Error("the script denied a request within the limits");
  const decision = createDecision(policy, key, state, { cost, wait, taken, source: "store" });
  return consume ? decision : withLimits(decision, policy, state);
}

/** Reads the answer to a command, or to a check that is not plain. */
function readOther(
  policy: Policy,
  key: string,
  pending: Pending,
  reply: Reply,
): Decision | Outcome | undefined {
  const { command } = pending;
  if (command !== undefined) return readAnswer(command.kind, partsOf(command), reply);
  const { cost, consume } = pending;
  return readAnswer(consume ? "take" : "peek", [{ policy, key, cost }], reply)?.decision;
}
