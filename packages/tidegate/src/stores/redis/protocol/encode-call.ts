// Writes one call of the script, for the commands that a batch has collected (batch.ts). lua/call.lua reads it:
//
//   KEYS      the keys of the policies | records and waiters | logs and permits
//   ARGV[1]   JSON: each policy, and then the costs of the checks of each of its keys
//   ARGV[2]   JSON: the list of all other commands, if there are any; see encode-command.ts
//
// A record keeps the answer to a command with an id. A waiter is the oldest call that waits for its turn on a key. Logs
// and permits are the entries of sliding logs and concurrency limits. The arguments refer to a key by its position in
// KEYS.

import type { Policy } from "../../../policy/policy.ts";
import { withoutUnit } from "../../../ports/parts.ts";
import type { Part } from "../../../ports/store.ts";
import type { Shards } from "../shards.ts";
import type { PendingCheck } from "./command.ts";
import { type ListedCommand, writeCommand } from "./encode-command.ts";
import { encodePolicy } from "./encode-policy.ts";
import { type KeyNames, recordKey, waiterKey } from "./key.ts";

/** A key of the call. */
export interface CallKey {
  readonly key: string;
  /** Its name in Redis. */
  readonly name: string;
  /** Whether its commands are in the list. It then has no `checks`. */
  isListed: boolean;
  checks: PendingCheck[];
  /** The costs of its checks, with commas between them. */
  costsText: string;
  /** Its position in KEYS, from 1. It is set when the call is written. */
  position: number;
}

interface KeysOfPolicy {
  readonly policy: Policy;
  readonly keys: readonly CallKey[];
}

/** How keys are named in Redis, and by which function they are assigned to servers, if any. */
interface KeyPlacement {
  readonly nameOf: KeyNames;
  readonly groupOf: Shards["groupOf"];
}

/** A call begins with EVALSHA, the hash of the script, and the number of keys. */
const KEY_COUNT_INDEX = 2;
const ARGUMENTS_BEFORE_KEYS = 3;

const PEEK_COST = -1;

/**
 * Returns the call, as the arguments of a Redis command. The parameters are positional for speed.
 * @param nowUs estimate of Redis' time, for calendar windows.
 * @param mayPack whether the client can read a reply that is not text.
 */
export function encodeCall(
  sha: string,
  groups: readonly KeysOfPolicy[],
  listed: readonly ListedCommand[],
  placement: KeyPlacement,
  nowUs: number,
  mayPack: boolean,
): string[] {
  // The number of keys is filled in at the end.
  const args = ["EVALSHA", sha, ""];

  // Each of these three steps appends one section of KEYS.
  for (const group of groups) {
    for (const callKey of group.keys) {
      callKey.position = appendKey(args, callKey.name);
    }
  }
  const list = listed.length === 0 ? undefined : writeList(args, listed, placement);
  const policies = writePolicies(args, groups, nowUs, mayPack);

  args[KEY_COUNT_INDEX] = String(countKeys(args));
  args.push(policies);
  if (list !== undefined) args.push(list);
  return args;
}

/** Adds a check to a key that is not listed. */
export function addCheck(callKey: CallKey, check: PendingCheck): void {
  const cost = check.isPeek ? PEEK_COST : check.cost;
  if (callKey.checks.length === 0) {
    // The empty list is shared. Also, to push to an empty list would reserve room for 17 checks.
    callKey.checks = [check];
    callKey.costsText = `${cost}`;
  } else {
    callKey.checks.push(check);
    callKey.costsText += `,${cost}`;
  }
}

/** Returns the list as JSON, and appends the Redis keys of its records and waiters to `args`. */
function writeList(
  args: string[],
  listed: readonly ListedCommand[],
  placement: KeyPlacement,
): string {
  const positions = new Map<string, number>();
  const findRecordOrWaiter = (part: Part, id?: string) => {
    const name =
      id === undefined
        ? waiterKey(placement.nameOf(part.policy.name, part.key), part.policy.choice)
        : recordKey(ownerOfRecords(part, placement), id);
    const position = positions.get(name) ?? appendKey(args, name);
    positions.set(name, position);
    return position;
  };

  // The list begins with the number of keys that the script reads at once, which is known only afterwards.
  const list: unknown[] = [0];
  for (const command of listed) {
    writeCommand(list, command, findRecordOrWaiter);
  }
  list[0] = countKeys(args);
  return JSON.stringify(list);
}

/**
 * Returns the Redis key after which the records of a part are named. A policy may count several units, such as requests
 * and tokens, each in a Redis key of its own. They share their records.
 */
function ownerOfRecords({ policy, key }: Part, { nameOf, groupOf }: KeyPlacement): string {
  const shared = nameOf(withoutUnit(policy.name), key);
  if (groupOf === undefined) return shared;

  // Behind a proxy that ignores hash tags, each unit is a group with a record of its own.
  const own = nameOf(policy.name, key);
  return own === shared || groupOf(own) === groupOf(shared) ? shared : own;
}

/**
 * Returns the policies and their checks as JSON (lua/policies.lua), and appends the Redis keys of their logs and
 * permits to `args`. The JSON is joined by hand, because the text of each policy is cached.
 */
function writePolicies(
  args: string[],
  groups: readonly KeysOfPolicy[],
  nowUs: number,
  mayPack: boolean,
): string {
  let json = "";
  // The hour until which the boundaries of calendar windows are valid; false if no policy has such a window.
  let calendarsEndHour: number | false = false;

  for (const { policy, keys } of groups) {
    const encoded = encodePolicy(policy, nowUs);
    if (encoded.calendarsEndHour !== undefined) calendarsEndHour = encoded.calendarsEndHour;
    // An empty string separates two policies.
    json += json === "" ? encoded.json : `,"",${encoded.json}`;

    for (const callKey of keys) {
      json += encodeChecks(callKey);
      if (!callKey.isListed) continue;

      for (const suffix of encoded.suffixes) {
        args.push(callKey.name + suffix);
      }
    }
  }
  return `[${mayPack},${calendarsEndHour},${json}]`;
}

/**
 * Returns a comma and the JSON for the checks of a key: `false` for none, the cost of a single one, or a list of costs.
 * The usual cost of 1 is written as `true`, which Redis reads faster.
 */
function encodeChecks({ checks, costsText }: CallKey): string {
  if (checks.length === 0) return ",false";
  if (checks.length > 1) return `,[${costsText}]`;
  return costsText === "1" ? ",true" : `,${costsText}`;
}

/** Returns the position of the new key in KEYS. */
function appendKey(args: string[], name: string): number {
  args.push(name);
  return countKeys(args);
}

function countKeys(args: readonly string[]): number {
  return args.length - ARGUMENTS_BEFORE_KEYS;
}
