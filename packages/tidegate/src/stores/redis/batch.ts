// One call of the script: commands for any number of keys, those of each key in the order in which they were made, and
// takes of several keys. lua/main.lua documents the call and its reply. Plain checks, the most frequent commands, are
// written and read here.

import { longestWait } from "../../algorithms/decide.ts";
import { hasEntries } from "../../algorithms/dispatch.ts";
import { idsOf } from "../../algorithms/limit-base.ts";
import { createState } from "../../algorithms/state.ts";
import { createDecision, type Decision, withLimits } from "../../decision.ts";
import { memoize } from "../../policy/memoize.ts";
import { MAX_WIDTH, type Policy } from "../../policy/policy.ts";
import { type Outcome, SPLIT_AGAIN, type TakeCommand } from "../../ports/store.ts";
import { reusedId } from "../request-identity.ts";
import { readAnswer, readNote, type ScriptReply } from "./answer.ts";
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
import type { KeyNames } from "./key.ts";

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
interface PolicyGroup {
  readonly policy: Policy;
  readonly keys: Map<string, KeyCommands>;
}

export class ScriptBatch {
  /** Number of commands. A take counts each of its keys. */
  size = 0;
  /** Longest deadline of its policies, in milliseconds. The call is not sent later than that. */
  deadlineMs = 0;
  readonly #nameOf: KeyNames;
  readonly #groups: PolicyGroup[] = [];
  /** By policy name. Overrides give its keys different limits. */
  readonly #byName = new Map<string, PolicyGroup[]>();
  /** All commands, in the order in which they were made. */
  readonly #all: Pending[] = [];
  readonly #takes: PendingCommand<TakeCommand>[] = [];
  /** Whether its keys were chosen to be on one server. */
  readonly isGrouped: boolean;

  constructor(nameOf: KeyNames, isGrouped = false) {
    this.#nameOf = nameOf;
    this.isGrouped = isGrouped;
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
    this.#all.push(pending);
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
    this.#all.push(pending);
    this.size += parts.length;
    return true;
  }

  /** Returns the commands of a key; undefined if the call has some for this key under other limits. */
  #find(policy: Policy, key: string): KeyCommands | undefined {
    let own: PolicyGroup | undefined;
    const named = this.#byName.get(policy.name) ?? [];
    for (const group of named) {
      if (group.policy === policy || group.policy.identity === policy.identity) own = group;
      else if (group.keys.has(key)) return undefined;
    }
    let commands = own?.keys.get(key);
    if (commands === undefined) {
      const name = this.#nameOf(policy.name, key);
      commands = { name, list: NONE, position: 0, isPlain: policy.plain, isTaken: false };
      if (own === undefined) {
        own = { policy, keys: new Map() };
        this.#groups.push(own);
        this.#byName.set(policy.name, [...named, own]);
        this.deadlineMs = Math.max(this.deadlineMs, policy.deadlineMs);
      }
      own.keys.set(key, commands);
    }
    return commands;
  }

  /**
   * Returns the call, as the arguments of a Redis command.
   * @param nowUs estimate of Redis' time, for calendar windows.
   */
  write(sha: string, nowUs: number): string[] {
    const keys: string[] = [];
    for (const group of this.#groups) {
      for (const commands of group.keys.values()) commands.position = keys.push(commands.name);
    }
    const args = [String(this.#groups.length)];
    for (const { policy, keys: own } of this.#groups) {
      args.push(headerOf(policy), capacitiesOf(policy, nowUs), String(own.size));
      for (const commands of own.values()) args.push(this.#textOf(policy, commands, keys));
    }
    if (this.#takes.length > 0) args.push(this.#writeTakes(keys));
    return ["EVALSHA", sha, String(keys.length), ...keys, ...args];
  }

  /** Returns the commands of one key as the script reads them. Appends the other Redis keys that they use to `keys`. */
  #textOf(policy: Policy, commands: KeyCommands, keys: string[]): string {
    const { name, list, isPlain, isTaken } = commands;
    const [first] = list;
    if (first !== undefined && isPlain) {
      let text = "";
      for (const { cost, consume } of list as PendingCheck[]) {
        if (text !== "") text += ",";
        text += consume ? cost : `?${cost}`;
      }
      return text;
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
    const reply: ScriptReply = { numbers, position: 1 };
    for (const { policy, keys } of this.#groups) {
      for (const [key, { list, isPlain }] of keys) {
        for (const pending of list) {
          pending.answer = isPlain
            ? readCheck(policy, key, pending as PendingCheck, reply)
            : readOther(policy, key, pending, reply);
        }
      }
    }
    for (const take of this.#takes) take.answer = readAnswer("take", take.command.parts, reply);
    if (reply.position !== numbers.length) {
      throw new Error(`the script returned ${numbers.length} numbers, not ${reply.position}`);
    }
    // After a burst, V8 may allocate batches and commands in its old generation. Dead objects there keep young ones
    // alive, which doubled the time of garbage collection. So drop their references.
    for (const { keys } of this.#groups) keys.clear();
    for (const pending of this.#all.splice(0)) {
      const { command, answer, resolve, reject } = pending;
      pending.answer = pending.resolve = pending.reject = undefined;
      if (answer === undefined) reject?.(reusedId(idOf(command)));
      else resolve?.(answer as Decision & Outcome);
    }
  }

  /** Passes the commands of single keys to `add`, in their order for each key. Takes of several keys are rejected. */
  dissolve(add: (policy: Policy, key: string, pending: Pending) => void): void {
    for (const { policy, keys } of this.#groups) {
      for (const [key, { list }] of keys) {
        for (const pending of list) {
          try {
            add(policy, key, pending);
          } catch (error) {
            pending.reject?.(error);
          }
        }
      }
    }
    for (const take of this.#takes) take.reject?.(SPLIT_AGAIN);
  }

  /** Rejects all commands. */
  reject(error: unknown): void {
    for (const pending of this.#all) pending.reject?.(error);
  }
}

/** Returns the rules of a policy, after its choice if it has one. The script reads no separator in the choice. */
function headerOf({ choice, rules }: Policy): string {
  if (choice === "") return rules;
  return `${choice.replace(/[^\w"{}[\]:./-]/g, percentOf)}@${rules}`;
}

function percentOf(character: string): string {
  return `%${character.charCodeAt(0).toString(16).padStart(2, "0")}`;
}

/** Returns the capacities of a policy as the script reads them, and its `blockFor`. */
function capacitiesOf({ limits, blockUs }: Policy, nowUs: number): string {
  let text = "";
  for (const limit of limits) {
    const { algorithm } = limit;
    text += `${text === "" ? "" : ";"}${limit.limit}${limit.soft ? "s" : ""}`;
    if (algorithm === "concurrency") text += `:${limit.windowUs}`;
    if (algorithm === "calendar-window") text += `:${limit.calendar.boundariesAround(nowUs)}`;
  }
  return blockUs === 0 ? text : `${text}!${blockUs}`;
}

/** Appends the Redis keys of a key's logs and permits. */
function pushEntries(policy: Policy, name: string, keys: string[]): void {
  for (const id of entryIdsOf(policy)) keys.push(`${name}:${id}`);
}

const entryIdsOf = memoize(({ limits }: Policy) => {
  return idsOf(limits).filter((_id, index) => hasEntries(limits[index]!));
});

/** Receives the numbers of each checked key. */
const scratch = new Float64Array(MAX_WIDTH);

function readCheck(policy: Policy, key: string, check: PendingCheck, reply: ScriptReply): Decision {
  const { numbers } = reply;
  const now = numbers[0]!;
  const { blockedUs, chosen } = readNote(reply);
  const taken = numbers[reply.position]! % 2 !== 0;
  let offset = 0;
  let odd = taken ? 1 : 0;
  for (const limit of policy.limits) {
    scratch[offset] = now + (numbers[reply.position]! - odd) / 2;
    reply.position += 1;
    odd = 0;
    // A bucket whose units return after whole microseconds needs one number only.
    scratch[offset + 1] = 0;
    if (!("partUs" in limit) || limit.partUs > 0) {
      for (let number = 1; number < limit.width; number += 1) {
        scratch[offset + number] = numbers[reply.position]!;
        reply.position += 1;
      }
    }
    offset += limit.width;
  }
  const state = createState(scratch, now);
  const { cost, consume } = check;
  const wait = taken ? 0 : Math.max(longestWait(policy.limits, state, cost), blockedUs);
  if (!taken && wait === 0 && consume)
    throw new Error("the script denied a request within the limits");
  const decision = createDecision(policy, key, state, {
    cost,
    wait,
    taken,
    blockedUs,
    source: "store",
  });
  return consume ? decision : withLimits(decision, policy, state, chosen);
}

/** Reads the answer to a command, or to a check that is not plain. */
function readOther(
  policy: Policy,
  key: string,
  pending: Pending,
  reply: ScriptReply,
): Decision | Outcome | undefined {
  const { command } = pending;
  if (command !== undefined) return readAnswer(command.kind, partsOf(command), reply);
  const { cost, consume } = pending;
  return readAnswer(consume ? "take" : "peek", [{ policy, key, cost }], reply)?.decision;
}
