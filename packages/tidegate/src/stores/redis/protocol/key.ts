// The names of keys in Redis, and their Cluster slots. Two different keys of policies never share a name.
//
//   tidegate:v3:{api:user}              the key "user" of the policy "api"
//   tidegate:v3:{api:user}/tokens       its limits of another unit than requests
//   tidegate:v3:{api:user}:id:42        the record that keeps the answer to the request with the id 42
//   tidegate:v3:{api:user}:waiter       the oldest call that waits for its turn on this key
//   tidegate:v3:{tag}:{api:user}        the key, if the option `hashTag` gives it a tag
//
// A Cluster hashes only the text in the first braces, so everything that is stored for one key is in one slot.

import { Buffer } from "node:buffer";
import { optionError } from "../../../options/options.ts";
import { countedKey, MAX_COUNTED } from "../../../policy/counted-key.ts";
import { withoutUnit } from "../../../ports/parts.ts";

/** Version of the stored format. Values of other versions are never read; data-watch.ts reports their nodes. */
export const KEY_VERSION = "v3";

/** "}" would end the hash tag, "%" begins an escape, and UTF-8 would encode all lone surrogates alike. */
const NEEDS_ESCAPE = /[%}]|[\ud800-\udfff]/;
/** The same, but it matches a valid pair of surrogates as a whole, so that the pair can stay. */
const TO_ESCAPE = /[%}]|[\ud800-\udbff][\udc00-\udfff]|[\ud800-\udfff]/g;

/**
 * Returns the name in Redis of a policy's key. The name of the policy may end with a unit, as "api/tokens". It has no
 * colon, so the first one in the braces ends it. A key of more than 200 characters is stored as its hash.
 */
export type KeyNames = (policy: string, key: string) => string;

/** Returns the Cluster hash tag of a key. Keys with the same tag share a slot. */
export type HashTag = (request: { readonly policy: string; readonly key: string }) => string;

export function createKeyNames(prefix: string, hashTag: HashTag | undefined): KeyNames {
  const start = `${prefix}:${KEY_VERSION}`;

  return (policyWithUnit, key) => {
    // This runs for each check. So for speed, a key that needs no escape and a policy without a unit take a shortcut.
    const name = key.length > MAX_COUNTED || NEEDS_ESCAPE.test(key) ? toSafeName(key) : key;
    if (hashTag === undefined && !policyWithUnit.includes("/")) {
      return `${start}:{${policyWithUnit}:${name}}`;
    }

    const policy = withoutUnit(policyWithUnit);
    const unit = policyWithUnit.slice(policy.length);
    if (hashTag === undefined) return `${start}:{${policy}:${name}}${unit}`;

    const tag: unknown = hashTag({ policy, key });
    // Redis ignores an empty tag.
    if (typeof tag !== "string" || tag === "") {
      throw optionError("hashTag", "a function that returns a non-empty string", tag);
    }
    return `${start}:{${toSafeName(tag)}}:{${policy}:${name}}${unit}`;
  };
}

/** Returns the Redis key of the record for a request id. It is in the slot of its policy key. */
export function recordKey(name: string, id: string): string {
  return `${name}:id:${toSafeName(id)}`;
}

/** Returns the Redis key of the oldest waiter. Each choice (a plan, or a request's own limits) has its own. */
export function waiterKey(name: string, choice: string): string {
  return choice === "" ? `${name}:waiter` : `${name}:waiter:${toSafeName(choice)}`;
}

/** Returns a short string for use in a name. Different strings get different results. */
function toSafeName(text: string): string {
  return escapeText(countedKey(text));
}

/**
 * Escapes a string for a name or a script. Different strings stay different. The result has no lone surrogate, which
 * neither UTF-8 nor Lua's JSON accepts.
 */
export function escapeText(text: string): string {
  return text.replace(TO_ESCAPE, escapeCharacter);
}

function escapeCharacter(character: string): string {
  const isSurrogatePair = character.length === 2;
  if (isSurrogatePair) return character;

  const code = character.charCodeAt(0).toString(16).toUpperCase();
  const isLoneSurrogate = code.length > 2;
  return isLoneSurrogate ? `%u${code}` : `%${code}`;
}

const CLUSTER_SLOTS = 16_384;
const CRC_POLYNOMIAL = 0x1021;

/** The checksum of each single byte. */
const CRC_TABLE = new Uint16Array(256).map((_, byte) => {
  let crc = byte << 8;
  for (let bit = 0; bit < 8; bit += 1) {
    crc = crc & 0x8000 ? (crc << 1) ^ CRC_POLYNOMIAL : crc << 1;
  }
  return crc;
});

const NOT_ASCII = /[^\0-\x7f]/;

/** Returns the hash tag of a Redis key, or the whole key if it has none. */
export function tagOf(name: string): string {
  const open = name.indexOf("{");
  return open < 0 ? name : name.slice(open + 1, name.indexOf("}", open));
}

/**
 * Returns the Cluster slot, 0 to 16383, of a Redis key: CRC16 (XMODEM) of its hash tag, or of the whole key.
 * Source: Redis Cluster specification, "Key distribution model".
 */
export const slotOf: (name: string) => number = withLastResult((name) => {
  const tag = tagOf(name);
  // Encoding takes longer than all the rest, and ASCII needs none.
  const bytes = NOT_ASCII.test(tag) ? Buffer.from(tag).toString("latin1") : tag;
  return crc16(bytes) % CLUSTER_SLOTS;
});

/** @param bytes a string with one character for each byte. */
function crc16(bytes: string): number {
  let crc = 0;
  for (let index = 0; index < bytes.length; index += 1) {
    const tableIndex = ((crc >> 8) ^ bytes.charCodeAt(index)) & 0xff;
    crc = ((crc << 8) ^ CRC_TABLE[tableIndex]!) & 0xffff;
  }
  return crc;
}

/** Remembers the last result: in a Cluster, a check needs the name of its key three times, and its slot twice. */
export function withLastResult<Result>(work: (first: string, second: string) => Result) {
  let last: { first: string; second: string; result: Result } | undefined;
  return (first: string, second = ""): Result => {
    if (last?.first !== first || last.second !== second) {
      last = { first, second, result: work(first, second) };
    }
    return last.result;
  };
}
