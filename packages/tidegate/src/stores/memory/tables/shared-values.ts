// Reference counts for values that many keys of a table share, so that the size of each counts only once against the
// memory bound. There are two kinds: lists of limits, and choices. A choice is a string that names the limits that a
// request has chosen, such as its plan.

import type { CompiledLimit } from "../../../algorithms/dispatch.ts";
import { bytesOfMetadata, type KeyMetadata } from "../../../algorithms/state/metadata.ts";

/** Size of a limit in a list, in bytes, as measured. If requests bring their own limits, each key may have a list. */
const LIMIT_BYTES = 400;

/** Size of the counts of all tables of a store, in bytes. */
export interface MemoryUsage {
  bytes: number;
}

interface SharedChoice {
  readonly metadata: KeyMetadata;
  references: number;
}

export class SharedValues {
  readonly #usage: MemoryUsage;
  readonly #referencesByLimits = new Map<readonly CompiledLimit[], number>();
  readonly #choices = new Map<string, SharedChoice>();

  constructor(usage: MemoryUsage) {
    this.#usage = usage;
  }

  retainLimits(limits: readonly CompiledLimit[]): void {
    const references = this.#referencesByLimits.get(limits) ?? 0;
    if (references === 0) this.#usage.bytes += LIMIT_BYTES * limits.length;
    this.#referencesByLimits.set(limits, references + 1);
  }

  /** The list must have been retained. */
  releaseLimits(limits: readonly CompiledLimit[]): void {
    const references = this.#referencesByLimits.get(limits)! - 1;
    if (references > 0) {
      this.#referencesByLimits.set(limits, references);
    } else {
      this.#referencesByLimits.delete(limits);
      this.#usage.bytes -= LIMIT_BYTES * limits.length;
    }
  }

  /** Takes metadata that has nothing but a choice, and returns the one object that all keys with this choice share. */
  retainChoice(metadata: KeyMetadata): KeyMetadata {
    let shared = this.#choices.get(metadata.choice);
    if (shared === undefined) {
      shared = { metadata, references: 0 };
      this.#choices.set(metadata.choice, shared);
      this.#usage.bytes += bytesOfMetadata(metadata);
    }
    shared.references += 1;
    return shared.metadata;
  }

  /** The metadata must come from retainChoice(). */
  releaseChoice(metadata: KeyMetadata): void {
    const shared = this.#choices.get(metadata.choice)!;
    shared.references -= 1;
    if (shared.references === 0) {
      this.#choices.delete(metadata.choice);
      this.#usage.bytes -= bytesOfMetadata(metadata);
    }
  }
}
