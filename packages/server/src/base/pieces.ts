// Passes a large value from one thread to another in pieces. Receiving 100,000 overrides takes about 80 ms, and
// one message allows no pause.
//
// For example, { name: "api", rows: [a, b, c] } may travel as:
//   at []        name: "api", rows: []
//   at ["rows"]  0: a, 1: b
//   at ["rows"]  2: c

import { type MessagePort, receiveMessageOnPort } from "node:worker_threads";
import type { Steps } from "tidegate-control/base";

type Container = Record<string, unknown>;
/** Entries to add to the list or object at a path. */
type Piece = readonly [path: readonly string[], entries: readonly [string, unknown][]];

const VALUES_PER_PIECE = 1_000;

/** Sends an object. A large list or object in it is sent empty, and later pieces fill it. */
export function sendPieces(port: MessagePort, container: object, path: string[] = []): void {
  let entries: [string, unknown][] = [];
  let valuesInPiece = 0;
  for (const key of Object.keys(container)) {
    const value = (container as Container)[key];
    const valueCount = countValues(value);
    const isLarge = valueCount > VALUES_PER_PIECE;
    entries.push([key, isLarge ? emptyLike(value) : value]);
    valuesInPiece += valueCount;
    if (valuesInPiece <= VALUES_PER_PIECE) continue;

    port.postMessage([path, entries] satisfies Piece);
    entries = [];
    valuesInPiece = 0;
    if (isLarge) sendPieces(port, value as object, [...path, key]);
  }
  port.postMessage([path, entries] satisfies Piece);
}

/** Returns the object, after all its pieces have been sent. */
export function* receivePieces(port: MessagePort): Steps<object> {
  const whole: Container = {};
  for (let piece = receiveMessageOnPort(port); piece; piece = receiveMessageOnPort(port)) {
    const [path, entries] = piece.message as Piece;
    const container = path.reduce((outer, key) => outer[key] as Container, whole);
    for (const [key, value] of entries) addEntry(container, key, value);
    yield;
  }
  return whole;
}

function addEntry(container: Container, key: string, value: unknown): void {
  if (Array.isArray(container)) {
    container.push(value);
  } else {
    // An assignment would not create the key "__proto__".
    Object.defineProperty(container, key, {
      value,
      enumerable: true,
      writable: true,
      configurable: true,
    });
  }
}

function emptyLike(value: unknown): object {
  return Array.isArray(value) ? [] : {};
}

function countValues(value: unknown): number {
  if (typeof value !== "object" || value === null) return 1;
  return Object.values(value).reduce((sum: number, inner) => sum + countValues(inner), 1);
}
