// Names of keys in Redis, and their Cluster slots. Two different policy keys never share a name.

import { Buffer } from "node:buffer";
import { optionError } from "../../../options/options.ts";
import { countedKey, MAX_COUNTED } from "../../../policy/counted-key.ts";
import { withoutUnit } from "../../../ports/parts.ts";

/** Version of the stored format. Values of other versions are never read; data-watch.ts reports their nodes. */
export const KEY_VERSION = "v3";

const NEEDS_ESCAPE = /[%}]|[\ud800-\udfff]/;
const TO_ESCAPE = /[%}]|[\ud800-\udbff][\udc00-\udfff]|[\ud800-\udfff]/g;

/**
 * Returns the Redis key of a policy key, such as `tidegate:v3:{api:user%25}`. The braces hold the Cluster hash tag, so
 * everything stored for one policy key is in one slot. `%` and `}` are escaped, and so are lone surrogates, which UTF-8
 * would all encode alike. A key of more than 200 characters is stored as its hash, `{api:sha256:…}`. The first colon in
 * the braces ends the policy's name, which has none. A unit follows the braces: `{api:user}/tokens`.
 */
export type KeyNames = (policy: string, key: string) => string;

/** Returns the Cluster hash tag of a key. Keys with the same tag share a slot. */
export type HashTag = (request: { readonly policy: string; readonly key: string }) => string;

/**
 * Creates the naming function for a prefix. With a `hashTag`, names are `tidegate:v3:{tag}:{api:user}`: Redis hashes
 * the first braces, and the second keep policy keys apart.
 */
export function createKeyNames(prefix: string, hashTag: HashTag | undefined): KeyNames {
  const start = `${prefix}:${KEY_VERSION}`;
  return (withUnit, key) => {
    const name = key.length > MAX_COUNTED || NEEDS_ESCAPE.test(key) ? nameOf(key) : key;
    if (hashTag === undefined && !withUnit.includes("/")) return `${start}:{${withUnit}:${name}}`;
    const policy = withoutUnit(withUnit);
    const unit = withUnit.slice(policy.length);
    if (hashTag === undefined) return `${start}:{${policy}:${name}}${unit}`;
    const tag: unknown = hashTag({ policy, key });
    // Redis ignores an empty tag.
    if (typeof tag !== "string" || tag === "") {
      throw optionError("hashTag", "a function that returns a non-empty string", tag);
    }
    return `${start}:{${nameOf(tag)}}:{${policy}:${name}}${unit}`;
  };
}

/** Returns the Redis key of the record for a request id. It is in the slot of its policy key. */
export function recordKey(name: string, id: string): string {
  return `${name}:id:${nameOf(id)}`;
}

/** Returns the Redis key of the oldest waiter under a plan, or under a request's own limits. */
export function waiterKey(name: string, choice: string): string {
  return `${name}:waiter${choice && `:${nameOf(choice)}`}`;
}

/** Returns a short string for use in a name. Different strings get different results. */
function nameOf(text: string): string {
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
  if (character.length === 2) return character;
  const code = character.charCodeAt(0).toString(16).toUpperCase();
  return code.length > 2 ? `%u${code}` : `%${code}`;
}

const CRC16 = new Uint16Array(256).map((_, byte) => {
  let crc = byte << 8;
  for (let bit = 0; bit < 8; bit += 1) crc = crc & 0x8000 ? (crc << 1) ^ 0x1021 : crc << 1;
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
  // Encoding takes longer than all the rest.
  const bytes = NOT_ASCII.test(tag) ? Buffer.from(tag).toString("latin1") : tag;
  let crc = 0;
  for (let at = 0; at < bytes.length; at += 1)
    crc = ((crc << 8) ^ CRC16[((crc >> 8) ^ bytes.charCodeAt(at)) & 0xff]!) & 0xffff;
  return crc & 0x3fff;
});

/** Remembers the last result: in a Cluster, a check needs the name of its key three times, and its slot twice. */
export function withLastResult<Result>(work: (first: string, second: string) => Result) {
  let last: { first: string; second: string; result: Result } | undefined;
  return (first: string, second = ""): Result => {
    if (last?.first !== first || last.second !== second)
      last = { first, second, result: work(first, second) };
    return last.result;
  };
}
