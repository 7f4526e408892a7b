// Calls and results as strings between a Worker and its Durable Objects. JSON alone lacks undefined, Infinity, errors
// and shared objects, so each value that is not plain becomes an array with a tag.

import type { CompiledLimit } from "../../algorithms/dispatch.ts";
import { KeyUnavailableError, TidegateError } from "../../errors.ts";
import { getOrCreate } from "../../platform/collections.ts";
import { messageOf } from "../../platform/message-of.ts";
import type { Part } from "../../ports/store.ts";
import { readLimits, writeLimits } from "../rows/limit-format.ts";

type Tagged = [tag: string, content: never, extra: never];

/**
 * Raise it with each change of the tags, or of the objects that calls and results consist of. During a deployment, a
 * Worker may call an object of another version.
 */
const WIRE_VERSION = 4;

/** A calendar has functions, and is slow to create. By the text of its limit. */
const calendars = new Map<string, unknown>();
const MAX_CALENDARS = 1_000;

export function writeWire(root: unknown): string {
  const seen = new Map<object, number>();
  function write(value: unknown): unknown {
    if (value === undefined || typeof value === "function") return ["undefined"];
    if (typeof value === "number" && !Number.isFinite(value)) return ["number", `${value}`];
    if (typeof value !== "object" || value === null) return value;
    if (value instanceof KeyUnavailableError)
      return ["error", value.message, { ...UNAVAILABLE, isUnreadable: true }];
    if (value instanceof Error) {
      const { code, problem } = value instanceof TidegateError ? value : UNAVAILABLE;
      return ["error", messageOf(value), { code, problem }];
    }
    if (seen.has(value)) return ["same", seen.get(value)];
    seen.set(value, seen.size);
    if (Array.isArray(value)) return ["list", Array.from(value, write)];
    const fields = Object.entries(withoutCaller(value)).map(([name, field]) => {
      const isCalendar = name === "calendar";
      return [
        name,
        isCalendar ? ["calendar", writeLimits([value as CompiledLimit])] : write(field),
      ];
    });
    return ["object", fields];
  }
  return JSON.stringify([WIRE_VERSION, write(root)]);
}

const UNAVAILABLE = { code: "STORE_UNAVAILABLE", problem: undefined };

/** The part of a call also has its store and its decision. */
function withoutCaller(value: object): object {
  if (!("store" in value)) return value;
  const { policy, key, cost, used, keepUs } = value as unknown as Part;
  return { policy, key, cost, used, keepUs };
}

/** @throws Error if another version has written the text. */
export function readWire(text: string): unknown {
  const seen: object[] = [];
  function read(value: unknown): unknown {
    if (!Array.isArray(value)) return value;
    const [tag, content, extra] = value as Tagged;
    if (tag === "undefined") return undefined;
    if (tag === "number") return Number(content);
    if (tag === "error" && "isUnreadable" in extra) return new KeyUnavailableError(content);
    if (tag === "error") return new TidegateError((extra as TidegateError).code, content, extra);
    if (tag === "same") return seen[content];
    if (tag === "calendar") return calendarOf(content);
    const container = tag === "list" ? [] : {};
    seen.push(container);
    if (Array.isArray(container))
      for (const element of content as unknown[]) container.push(read(element));
    else
      for (const [name, element] of content as [string, unknown][])
        Reflect.set(container, name, read(element));
    return container;
  }
  const [version, root] = JSON.parse(text);
  if (version === WIRE_VERSION) return read(root);
  throw new Error(
    "the Worker and the object run different versions of Tidegate; deploy one version to both",
  );
}

function calendarOf(text: string): unknown {
  if (calendars.size >= MAX_CALENDARS) calendars.clear();
  return getOrCreate(calendars, text, () => Reflect.get(readLimits(text)[0]!, "calendar"));
}
