// The answers stored under request ids in memory, so that a retry with the same id is charged once, and an estimate
// can be settled. Lua twin: redis/lua/records.lua.

import { ownCopy } from "../../policy/counted-key.ts";
import type { Policy } from "../../policy/policy.ts";
import { withoutUnit } from "../../ports/parts.ts";
import type { Part } from "../../ports/store.ts";
import { next, type PartAnswer, readPart, writePart } from "../part-answer.ts";
import { recordName } from "./records.ts";

/**
 * Rows and files store these strings. "undone": its units were given back, and the
 * id then answers a denial.
 */
type RecordStatus = "allowed" | "denied" | "settled" | "undone";

/** A request other than a take of one part. */
interface RecordedRequest {
  /** From identifyRequest(). */
  readonly asked: string;
  readonly parts: readonly Pick<Part, "policy" | "key">[];
}

interface NewRecord extends RecordedRequest {
  readonly parts: readonly Part[];
  readonly ttlUs: number;
}

/** A part of a record, with its answer. */
export interface RecordedPart extends Part {
  readonly answer: PartAnswer;
}

/** Sizes in memory, in bytes, as measured: of a record without its strings and numbers, and of each part of a list. */
const RECORD_BYTES = 190;
const PART_BYTES = 120;
/** A policy with the limits of a request may exist for one record alone. Its size, by character of its `choice`. */
const CHOICE_BYTES = 20;

/** Returns the name of the record under an id. All units of a policy share it. */
export function nameOfRecord({ policy, key }: Part, id: string): string {
  return recordName(withoutUnit(policy.name), key, id);
}

/** An answer stored under a request id. It has few fields, because there may be millions. */
export class Recorded {
  readonly name: string;
  before: Recorded | undefined;
  after: Recorded | undefined;
  status: RecordStatus = "allowed";
  /** For a take of one part, its policy. */
  readonly #request: Policy | RecordedRequest;
  /** The expiry, the ttl, the instant of the answer, and for each part its cost and its answer. */
  readonly #numbers: number[];

  /** @param answers by part. Their states must not have changed since `now`. */
  constructor(id: string, request: NewRecord, answers: readonly PartAnswer[], now: number) {
    const { asked, parts, ttlUs } = request;
    const first = parts[0]!;
    this.name = nameOfRecord(first, id);
    const numbers = [now + ttlUs, ttlUs, now];
    for (const [index, { policy, cost }] of parts.entries()) {
      numbers.push(cost);
      writePart(numbers, policy, answers[index]!);
    }
    // The copy has no spare room.
    this.#numbers = numbers.slice();
    const copy = ({ policy, key }: Part) => ({ policy, key: ownCopy(key) });
    this.#request =
      asked === `${first.cost}` ? first.policy : { asked: ownCopy(asked), parts: parts.map(copy) };
  }

  get expiresAt(): number {
    return this.#numbers[0]!;
  }

  set expiresAt(instant: number) {
    this.#numbers[0] = instant;
  }

  get ttlUs(): number {
    return this.#numbers[1]!;
  }

  get at(): number {
    return this.#numbers[2]!;
  }

  get asked(): string {
    return "asked" in this.#request ? this.#request.asked : `${this.#numbers[3]}`;
  }

  get bytes(): number {
    const request = this.#request;
    // A character takes 1 or 2 bytes.
    let bytes = RECORD_BYTES + 2 * this.name.length + 8 * this.#numbers.length;
    if (!("asked" in request)) return bytes + CHOICE_BYTES * request.choice.length;
    for (const { policy, key } of request.parts) {
      bytes += PART_BYTES + 2 * key.length + CHOICE_BYTES * policy.choice.length;
    }
    return bytes + 2 * request.asked.length;
  }

  /** @param firstKey the key in the record's name. */
  parts(firstKey: string): RecordedPart[] {
    const request = this.#request;
    const parts = "asked" in request ? request.parts : [{ policy: request, key: firstKey }];
    const reader = { numbers: this.#numbers, position: 3 };
    return parts.map(({ policy, key }) => {
      const cost = next(reader);
      return { policy, key, cost, answer: readPart(reader, policy, cost, this.at) };
    });
  }
}
