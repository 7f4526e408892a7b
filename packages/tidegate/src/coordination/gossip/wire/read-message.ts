// Reads a gossip message. message.ts explains its parts, and message-writer.ts writes the fields in the same order.
// Messages may come from anyone, so each value is checked, and each size before memory is allocated for it.

import { MAX_LIMITS } from "../../../algorithms/limits.ts";
import { MAX_COUNTED } from "../../../policy/counted-key.ts";
import type { Reset, Total, WriterCut } from "../counts/cut.ts";
import { parseLimitIds } from "../counts/limit-ids.ts";
import { ALL_UNITS } from "../counts/window-counts.ts";
import { ByteReader, MAX_SENT_UNITS, MalformedMessage } from "./bytes.ts";
import {
  DELTA_MARKS,
  END_OF_REGISTERS,
  HEADER_FLAGS,
  INSTANCE_BYTES,
  KINDS,
  LIMITS_MASK,
  MAGIC,
  MAX_ADDRESS_LENGTH,
  MAX_AGE_MS,
  MAX_POLICY_LENGTH,
  MAX_READ_VERSION,
  MAX_REGION_LENGTH,
  MESSAGE_VERSION,
  REGISTER_FLAGS,
} from "./layout.ts";
import type {
  Delta,
  DigestEntry,
  Header,
  Message,
  PageCursor,
  ReceivedRegister,
  ReceivedWindow,
  RegisterIntroduction,
} from "./message.ts";
import { readPage, readPageWithoutStates, readTotal, type StatePage } from "./state-page.ts";

/** No cluster has more nodes than this. */
const MAX_NODES = 10_000;

/** The magic bytes, the version, the kind and the flags. */
const FIXED_HEADER_BYTES = 5;

/** A window has at least its age and one count. */
const MIN_WINDOW_BYTES = 2;

/** The ids of all limits of a policy. Each may take as much room as a policy's name. */
const MAX_LIMIT_IDS_LENGTH = MAX_LIMITS * MAX_POLICY_LENGTH;

const NO_WINDOWS: readonly ReceivedWindow[] = [];

/**
 * @param options `skipsStates` stops after the head of the page, for a caller that needs only the deltas.
 * @throws MalformedMessage if the message is invalid.
 */
export function readMessage(bytes: Uint8Array, { skipsStates = false } = {}): Message {
  const reader = new ByteReader(bytes);
  const header = readHeader(reader);
  reader.skipExtension();

  const digestLength = reader.count(MAX_NODES, INSTANCE_BYTES);
  const digest = Array.from({ length: digestLength }, () => readDigestEntry(reader));
  const { deltas, isTruncated } = readDeltas(reader);

  let page: StatePage | undefined;
  if (reader.left > 0) {
    page = skipsStates ? readPageWithoutStates(reader) : readPage(reader);
  }
  if (reader.left > 0 && !skipsStates) throw new MalformedMessage("data after the end marker");

  return { header, digest, deltas, isTruncated, page };
}

/** Returns the layout version of a message; undefined if the bytes do not begin like one. */
export function versionOf(bytes: Uint8Array): number | undefined {
  const hasMagic = MAGIC.every((byte, index) => bytes[index] === byte);
  return hasMagic && bytes.length >= FIXED_HEADER_BYTES ? bytes[MAGIC.length] : undefined;
}

function readHeader(reader: ByteReader): Header {
  for (const byte of MAGIC) {
    if (reader.byte() !== byte) throw new MalformedMessage("not a message");
  }
  if (reader.byte() !== MESSAGE_VERSION) throw new MalformedMessage("unsupported version");

  const kind = KINDS[reader.byte()];
  if (kind === undefined) throw new MalformedMessage("unknown kind");

  // The order of these properties is that of the bytes.
  const flags = reader.byte();
  return {
    kind,
    hasJoined: hasFlag(flags, HEADER_FLAGS.hasJoined),
    declinesPush: hasFlag(flags, HEADER_FLAGS.declinesPush),
    hasAllCounts: hasFlag(flags, HEADER_FLAGS.hasAllCounts),
    instance: readInstance(reader),
    address: reader.string(MAX_ADDRESS_LENGTH),
    region: reader.string(MAX_REGION_LENGTH),
    to: reader.string(MAX_ADDRESS_LENGTH),
    askedAddress: reader.string(MAX_ADDRESS_LENGTH),
    timestamp: reader.number(),
    echo: reader.number(),
    wanted: readPageCursor(reader),
  };
}

function readPageCursor(reader: ByteReader): PageCursor | undefined {
  const from = reader.optional();
  if (from === undefined) return undefined;
  return { from, listing: reader.number() };
}

function readDigestEntry(reader: ByteReader): DigestEntry {
  const instance = readInstance(reader);
  const version = readVersion(reader);
  const lowWatermark = Math.max(version - reader.number(), 0);
  const ageUs = readAgeUs(reader);
  const caughtUpAgeUs = readAgeUs(reader);
  reader.skipExtension();
  return { instance, version, lowWatermark, ageUs, caughtUpAgeUs };
}

function readDeltas(reader: ByteReader): { deltas: Delta[]; isTruncated: boolean } {
  const deltas: Delta[] = [];
  let mark = reader.byte();
  while (mark === DELTA_MARKS.delta) {
    deltas.push(readDelta(reader));
    mark = reader.byte();
  }

  const isTruncated = mark === DELTA_MARKS.truncated;
  if (!isTruncated && mark !== DELTA_MARKS.end) throw new MalformedMessage("no end marker");
  return { deltas, isTruncated };
}

function readDelta(reader: ByteReader): Delta {
  const instance = readInstance(reader);
  const hasLeft = reader.boolean();
  const address = reader.string(MAX_ADDRESS_LENGTH);
  const region = reader.string(MAX_REGION_LENGTH);
  const from = readVersion(reader);
  const loggedAfter = readVersion(reader);

  const registers = readRegisters(reader, from);
  const to = readVersion(reader);
  const lastVersion = registers.at(-1)?.version ?? from;
  if (to < lastVersion) throw new MalformedMessage("the last version is too small");

  const isComplete = reader.boolean();
  const ageUs = readAgeUs(reader);
  const consistentFrom = Math.min(to + reader.number(), MAX_READ_VERSION);
  reader.skipExtension();

  return {
    instance,
    hasLeft,
    address,
    region,
    from,
    loggedAfter,
    registers,
    to,
    isComplete,
    ageUs,
    consistentFrom,
  };
}

/** Each version and id is the difference to the previous one. Both start at `from`. */
function readRegisters(reader: ByteReader, from: number): ReceivedRegister[] {
  const registers: ReceivedRegister[] = [];
  let version = from;
  let id = from;
  for (let step = reader.number(); step !== END_OF_REGISTERS; step = reader.number()) {
    version = validateVersion(version + step);
    id += reader.signed();
    registers.push(readRegister(reader, version, id));
  }
  return registers;
}

function readRegister(reader: ByteReader, version: number, id: number): ReceivedRegister {
  const flags = reader.byte();
  const isFirstWrite = id === version;
  const names = isFirstWrite ? readIntroduction(reader, version, flags) : undefined;
  const ageUs = hasFlag(flags, REGISTER_FLAGS.hasAge) ? readAgeUs(reader) : 0;

  const units = reader.signed();
  if (Math.abs(units) > MAX_SENT_UNITS) throw new MalformedMessage("too many units");
  const demand = reader.byte();

  const limitCount = (flags & LIMITS_MASK) + 1;
  const levels = new Array<number>(limitCount);
  for (let index = 0; index < levels.length; index += 1) {
    levels[index] = reader.byte();
  }

  const windows = hasFlag(flags, REGISTER_FLAGS.hasWindows) ? readWindows(reader) : NO_WINDOWS;
  const reset = hasFlag(flags, REGISTER_FLAGS.hasReset) ? readReset(reader) : undefined;
  if (hasFlag(flags, REGISTER_FLAGS.hasExtension)) {
    reader.skipExtension();
  }
  return { version, id, names, ageUs, units, demand, levels, reset, windows };
}

function readIntroduction(
  reader: ByteReader,
  firstVersion: number,
  flags: number,
): RegisterIntroduction {
  const policy = reader.repeatedString(MAX_POLICY_LENGTH);
  const key = reader.string(MAX_COUNTED);
  const versionsSinceFirst = readVersion(reader);
  const version = firstVersion + versionsSinceFirst;
  const life = reader.byte();
  if (!hasFlag(flags, REGISTER_FLAGS.hasIds)) return { policy, key, version, life };

  const ids = parseLimitIds(reader.repeatedString(MAX_LIMIT_IDS_LENGTH));
  return { policy, key, version, life, ids };
}

function readWindows(reader: ByteReader): ReceivedWindow[] {
  // A plain loop, for speed: Array.from() would take most of the time of a message.
  const windows = new Array<ReceivedWindow>(reader.count(MAX_LIMITS, MIN_WINDOW_BYTES));
  for (let index = 0; index < windows.length; index += 1) {
    const ageUs = readAgeUs(reader);
    const present = reader.optional();
    if (present === undefined) {
      windows[index] = { ageUs, present: ALL_UNITS, before: 0 };
    } else {
      windows[index] = { ageUs, present, before: reader.number() };
    }
  }
  return windows;
}

function readReset(reader: ByteReader): Reset {
  const version = readVersion(reader);
  const cut = new Map<string, WriterCut>();
  for (let left = reader.count(MAX_NODES, INSTANCE_BYTES); left > 0; left -= 1) {
    const instance = readInstance(reader);
    cut.set(instance, readWriterCut(reader));
  }
  return { version, cut };
}

function readWriterCut(reader: ByteReader): WriterCut {
  const version = readVersion(reader);
  // The number needs no bound: the list grows only as fast as its bytes are read.
  const totals: Total[] = [];
  for (let left = reader.number(); left > 0; left -= 1) {
    totals.push(readTotal(reader));
  }
  return { version, totals };
}

function readVersion(reader: ByteReader): number {
  return validateVersion(reader.number());
}

function validateVersion(version: number): number {
  if (version > MAX_READ_VERSION) throw new MalformedMessage("a version is too large");
  return version;
}

function readAgeUs(reader: ByteReader): number {
  return 1_000 * Math.min(reader.number(), MAX_AGE_MS);
}

function readInstance(reader: ByteReader): string {
  return Buffer.from(reader.raw(INSTANCE_BYTES)).toString("hex");
}

function hasFlag(flags: number, flag: number): boolean {
  return (flags & flag) !== 0;
}
