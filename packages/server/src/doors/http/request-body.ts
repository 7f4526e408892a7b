// Reads the input of HTTP requests. The names and types of fields are checked here, their ranges by the limiter.

import type { CheckRequest, FieldPath, Held, ReserveRequest } from "tidegate";
import { invalid, MAX_EVERY, requestError, show, unknownKey } from "tidegate/validation";
import { ProblemError } from "../../base/problem.ts";
import { type ListRequest, MAX_BATCH, type SettleRequest } from "../../calls/calls.ts";

interface Field {
  readonly type: "string" | "number" | "boolean" | "object" | "list";
  /** Description of a valid value, for error messages. */
  readonly expected: string;
  readonly needed?: true;
}

export type Shape = Readonly<Record<string, Field>>;

const POLICY: Field = { type: "string", expected: "a policy's name" };
const KEY: Field = { type: "string", expected: "a string", needed: true };
const COST: Field = { type: "number", expected: "a whole number" };
const ID: Field = { type: "string", expected: "a string" };
const TTL: Field = { type: "string", expected: 'a duration such as "30s"' };

const UNNAMED: Shape = { policy: POLICY, key: KEY, cost: COST };
const CHECK: Shape = { ...UNNAMED, id: ID };
const RESERVE: Shape = { ...UNNAMED, ttl: TTL, id: ID };
const HELD: Shape = { policy: POLICY, key: KEY, id: { ...ID, needed: true } };
const SETTLE: Shape = { ...HELD, actual: { ...COST, needed: true } };
const ALL: Shape = { requests: listOf(MAX_BATCH) };
const EVERY: Shape = { requests: listOf(MAX_EVERY), id: ID };

function listOf(most: number): Field {
  return { type: "list", expected: `a list of at most ${most} requests`, needed: true };
}

/**
 * Reads the body of POST /v1/check, /v1/refund or /v1/acquire.
 * @throws TidegateError INVALID_REQUEST with the name of the field, like all functions here.
 */
export function readCheckBody(body: unknown): CheckRequest {
  return readFields<CheckRequest>(body, [], CHECK);
}

/** Reads the body of POST /v1/reserve. */
export function readReserveBody(body: unknown): ReserveRequest {
  return readFields<ReserveRequest>(body, [], RESERVE);
}

/** Reads the body of POST /v1/settle. */
export function readSettleBody(body: unknown): SettleRequest {
  return readFields<SettleRequest>(body, [], SETTLE);
}

/** Reads the body of POST /v1/release or /v1/extend. */
export function readHeldBody(body: unknown): Held {
  return readFields<Held>(body, [], HELD);
}

/** Reads the body of POST /v1/check-all. Errors name a field as "requests[3].cost". */
export function readBatchBody(body: unknown): ListRequest {
  const { requests } = readFields<ListRequest>(body, [], ALL);
  return { requests: readRequests(requests, MAX_BATCH, CHECK) };
}

/** Reads the body of POST /v1/check-every. Its requests share one id and have none of their own. */
export function readEveryBody(body: unknown): ListRequest {
  const every = readFields<ListRequest>(body, [], EVERY);
  return { ...every, requests: readRequests(every.requests, MAX_EVERY, UNNAMED) };
}

/** Reads the query of GET /v1/status. A field that occurs twice becomes a list, which is rejected as the wrong type. */
export function readStatusQuery(query: string): CheckRequest {
  const values = new Map<string, unknown>();
  for (const part of query.split("&").filter((text) => text !== "")) {
    const [name = "", ...rest] = part.split("=");
    try {
      const value = decodeURIComponent(rest.join("=").replaceAll("+", " "));
      values.set(decodeURIComponent(name), values.has(name) ? [values.get(name), value] : value);
    } catch {
      const field = Object.hasOwn(UNNAMED, name) ? name : undefined;
      const detail = `${field ?? "the query"} must be percent-encoded UTF-8`;
      throw new ProblemError("invalid-request", detail, field);
    }
  }
  const fields: Record<string, unknown> = Object.fromEntries(values);
  const { cost } = fields;
  if (cost !== undefined) {
    if (typeof cost !== "string" || !/^\d{1,15}$/.test(cost)) {
      throw requestError("cost", COST.expected, cost);
    }
    fields.cost = Number(cost);
  }
  return readFields<CheckRequest>(fields, [], UNNAMED);
}

function readRequests(
  requests: readonly unknown[],
  most: number,
  shape: Shape,
): readonly CheckRequest[] {
  if (requests.length > most) {
    throw requestError("requests", `at most ${most}`, requests.length);
  }
  return requests.map((request, index) => {
    return readFields<CheckRequest>(request, ["requests", index], shape);
  });
}

/** Returns `value` unchanged if it is an object that matches `shape` and has no other fields. */
export function readFields<Read>(value: unknown, path: FieldPath, shape: Shape): Read {
  const known = Object.keys(shape);
  if (typeof value !== "object" || value === null || Array.isArray(value)) {
    const expected = `an object with ${known.join(", ")}`;
    if (path.length > 0) throw requestError(path, expected, value);
    throw new ProblemError("invalid-request", `The body must be ${expected}, got ${show(value)}`);
  }
  for (const name of Object.keys(value)) {
    if (Object.hasOwn(shape, name)) continue;
    throw invalid(unknownKey([...path, name.slice(0, 64)], known, "field"), "INVALID_REQUEST");
  }
  for (const name of known) {
    const { type, expected, needed } = shape[name]!;
    const given = (value as Record<string, unknown>)[name];
    if (given === undefined && needed === undefined) continue;
    const right = type === "list" ? Array.isArray(given) : typeof given === type;
    if (!right) throw requestError([...path, name], expected, given);
  }
  return value as Read;
}
