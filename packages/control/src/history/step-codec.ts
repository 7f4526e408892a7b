// The stored form of a step of the history: a checksum, then its JSON, compressed by Brotli, in Base64. A step that is
// too large is trimmed, level by level, until it fits. A writer that loses a swap may append its data as another line.

import { hash } from "node:crypto";
import { promisify } from "node:util";
import { brotliCompress, brotliDecompress, constants } from "node:zlib";
import { inSlices } from "../base/slices.ts";
import { systemTimers, type Timers } from "../base/timers.ts";
import { VERSION_LENGTH } from "../cluster/step-store.ts";
import { MAX_KEYS } from "../traffic/key-rankings.ts";
import { sumOf } from "../traffic/tally.ts";
import { addSteps, contains, EMPTY, type Step } from "./step.ts";
import { trimStep } from "./step-trimming.ts";

/** Just under a size class of Redis's allocator, 20 KiB. */
export const MAX_STEP_BYTES = 20_000;
const MAX_JSON_BYTES = 2 ** 24;
/**
 * Raise it if an earlier release would misread a step, or drop a count when it adds to one. A new version needs a
 * reader for the earlier ones; see docs/design/formats.md.
 */
const FORMAT = 1;
/** On a scale up to 11, whose top is far slower. */
const BROTLI_QUALITY = 5;
/** A window of 256 KiB. */
const BROTLI_WINDOW_BITS = 18;

/**
 * Returns at most MAX_STEP_BYTES of ASCII that start with a checksum. Compresses on another thread.
 * @param startMs the start of the step. A process that has started and stopped since then is trimmed first. Omit it
 *   for a single interval, to treat all processes alike.
 */
export async function pack(step: Step, timers: Timers, startMs = Infinity): Promise<string> {
  const params = {
    [constants.BROTLI_PARAM_QUALITY]: BROTLI_QUALITY,
    [constants.BROTLI_PARAM_LGWIN]: BROTLI_WINDOW_BITS,
  };
  // The loop ends, because the highest levels keep no policies and no spans.
  for (let level = step.level; ; level += 1) {
    const trimmed = await inSlices(trimStep(step, level, startMs), timers);
    // So many keys would hardly fit, so skip the compression.
    if (sumOf(trimmed.tallies, ({ keys }) => keys.length) > MAX_KEYS) continue;

    const json = JSON.stringify({ format: FORMAT, ...trimmed });
    const bytes = await promisify(brotliCompress)(json, { params });
    const packed = checksumOf(bytes) + bytes.toString("base64");
    if (packed.length <= MAX_STEP_BYTES) return packed;
  }
}

export async function packSum(
  steps: readonly Step[],
  timers: Timers,
  startMs?: number,
): Promise<string> {
  return pack(await inSlices(addSteps(steps), timers), timers, startMs);
}

/** Adds up the lines of a stored step. A missing step is empty. */
export async function unpack(packed: string | null): Promise<Step> {
  const steps: Step[] = [];
  for (const line of packed?.split("\n") ?? []) {
    const step = await unpackLine(line);
    // A write that timed out may arrive after its retry.
    const isDuplicate = step.writers.some((writer) =>
      steps.some((other) => contains(other, writer)),
    );
    if (!isDuplicate) steps.push(step);
  }

  if (steps.length <= 1) return steps[0] ?? EMPTY;
  return inSlices(addSteps(steps), systemTimers);
}

export function hasAppendedLines(packed: string | null): boolean {
  return packed?.includes("\n") === true;
}

/** A damaged line counts as a step that has lost everything. */
async function unpackLine(line: string): Promise<Step> {
  const damaged = { ...EMPTY, isCut: true };
  try {
    const bytes = Buffer.from(line.slice(VERSION_LENGTH), "base64");
    if (!line.startsWith(checksumOf(bytes))) return damaged;

    const json = await promisify(brotliDecompress)(bytes, { maxOutputLength: MAX_JSON_BYTES });
    const { format, ...step } = JSON.parse(json.toString());
    return format > FORMAT ? { ...EMPTY, isNewer: true } : { ...EMPTY, ...step };
  } catch {
    return damaged;
  }
}

/** Brotli has no checksum of its own. Stores also compare this one in a swap, as the version of the step. */
function checksumOf(bytes: Buffer): string {
  return hash("sha256", bytes).slice(0, VERSION_LENGTH);
}
