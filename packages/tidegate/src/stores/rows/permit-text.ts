// A key's permits, kept as the JSON in which a database stores them. A call needs only a few of them: its own, the
// first and the last. To decode and encode the others took two thirds of the time of a permit beside 1,000.
//
//   ["job-1",1,1767225660000000],["job-2",3,1767225661000000],
//
// Each permit ends with a comma, and an id has "[" only as an escape. So every "[" is the start of a permit.

import type { PermitHeld, Permits } from "../../algorithms/state/permits.ts";
import { decodePermit } from "./list-format.ts";
import { escapeJson } from "./row-calls.ts";
import type { SavedPermit } from "./saved-row.ts";

/** A permit, and the range of its text. */
interface PlacedPermit extends SavedPermit {
  readonly start: number;
  readonly end: number;
}

export class PermitText implements Permits {
  #text: string;

  private constructor(text: string) {
    this.#text = text;
  }

  static of(permits: Permits): PermitText {
    if (permits instanceof PermitText) return permits;
    return new PermitText(writePermits([...permits.inOrder()]));
  }

  /** @param json must come from toJson(). */
  static fromJson(json: string): PermitText {
    return new PermitText(json === "[]" ? "" : `${json.slice(1, -1)},`);
  }

  /** Returns a list of list-format.ts, in printable ASCII. */
  toJson(): string {
    return `[${this.#text.slice(0, -1)}]`;
  }

  get bytes(): number {
    return this.#text.length;
  }

  find(id: string): PermitHeld | undefined {
    return this.#locate(id);
  }

  add(id: string, units: number, expiresAt: number): void {
    let earlier = this.#readBefore(this.#text.length);
    while (earlier !== undefined && earlier.expiresAt > expiresAt) {
      earlier = this.#readBefore(earlier.start);
    }
    const start = earlier?.end ?? 0;
    this.#replace(start, start, writePermit({ id, units, expiresAt }));
  }

  remove(id: string): number {
    const permit = this.#locate(id);
    if (permit === undefined) return 0;

    this.#replace(permit.start, permit.end, "");
    return permit.units;
  }

  extend(id: string, expiresAt: number): boolean {
    const units = this.remove(id);
    if (units > 0) this.add(id, units, expiresAt);
    return units > 0;
  }

  expire(now: number): number {
    let units = 0;
    let end = 0;
    for (const permit of this.inOrder()) {
      if (permit.expiresAt > now) break;
      units += permit.units;
      end = permit.end;
    }
    this.#replace(0, end, "");
    return units;
  }

  endBy(latest: number): void {
    this.#changeExpiries((expiresAt) => Math.min(expiresAt, latest));
  }

  followClock(us: number): void {
    this.#changeExpiries((expiresAt) => expiresAt + us);
  }

  earliest(): number {
    return this.#readAt(0)?.expiresAt ?? 0;
  }

  latest(): number {
    return this.#readBefore(this.#text.length)?.expiresAt ?? 0;
  }

  endOf(units: number): number {
    let left = units;
    for (const permit of this.inOrder()) {
      left -= permit.units;
      if (left <= 0) return permit.expiresAt;
    }
    return Number.POSITIVE_INFINITY;
  }

  copy(): PermitText {
    return new PermitText(this.#text);
  }

  #locate(id: string): PlacedPermit | undefined {
    return this.#readAt(this.#text.indexOf(`[${writeId(id)},`));
  }

  /** Returns undefined if `start` is outside the text. */
  #readAt(start: number): PlacedPermit | undefined {
    if (start < 0 || start >= this.#text.length) return undefined;

    const next = this.#text.indexOf("[", start + 1);
    const end = next < 0 ? this.#text.length : next;
    const { id, units, expiresAt } = decodePermit(JSON.parse(this.#text.slice(start, end - 1)));
    return { id, units, expiresAt, start, end };
  }

  #readBefore(end: number): PlacedPermit | undefined {
    return end === 0 ? undefined : this.#readAt(this.#text.lastIndexOf("[", end - 1));
  }

  *inOrder(): Iterable<PlacedPermit> {
    for (let permit = this.#readAt(0); permit !== undefined; permit = this.#readAt(permit.end)) {
      yield permit;
    }
  }

  #replace(start: number, end: number, text: string): void {
    this.#text = this.#text.slice(0, start) + text + this.#text.slice(end);
  }

  #changeExpiries(change: (expiresAt: number) => number): void {
    const permits = Array.from(this.inOrder(), ({ id, units, expiresAt }) => {
      return { id, units, expiresAt: change(expiresAt) };
    });
    this.#text = writePermits(permits);
  }
}

function writePermits(permits: readonly SavedPermit[]): string {
  return permits.map(writePermit).join("");
}

function writePermit({ id, units, expiresAt }: SavedPermit): string {
  return `[${writeId(id)},${units},${expiresAt}],`;
}

function writeId(id: string): string {
  return escapeJson(JSON.stringify(id)).replaceAll("[", "\\u005b");
}
