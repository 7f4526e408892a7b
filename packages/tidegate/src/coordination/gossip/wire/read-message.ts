// Reads gossip messages; docs/gossip-messages.md has their layout. Messages may come from anyone, so each value is
// checked, and each size before memory is allocated for it.

import { MAX_LIMITS } from "../../../algorithms/limits.ts";
import { MAX_COUNTED } from "../../../policy/counted-key.ts";
import type { Reset, WriterCut } from "../counts/cut.ts";
import { parseLimitIds } from "../counts/limit-ids.ts";
import { ALL_UNITS } from "../counts/register.ts";
import { ByteReader, MAX_SENT_UNITS, MalformedMessage } from "./bytes.ts";
import {
  DELTA_MARKS,
  END_OF_REGISTERS,
  HEADER_FLAGS,
  INSTANCE_BYTES,
  LIMITS_MASK,
  REGISTER_FLAGS,
} from "./layout.ts";
import {
  type Delta,
  type Header,
  KINDS,
  MAGIC,
  MAX_ADDRESS,
  MAX_AGE_MS,
  MAX_READ_VERSION,
  MAX_REGION,
  MESSAGE_VERSION,
  type Message,
  type PageCursor,
  type ReceivedNames,
  type ReceivedRegister,
  type ReceivedWindow,
} from "./message.ts";
import { MAX_POLICY, readPage, readTotal } from "./state-page.ts";

/** No cluster has more nodes than this. */
const MAX_NODES = 10_000;

/** @throws MalformedMessage if the message is invalid. */
export function readMessage(bytes: Uint8Array, { skipsStates = false } = {}): Message {
  const reader = new ByteReader(bytes);
  const header = readHeader(reader);
  reader.skipExtension();
  const digest = Array.from({ length: reader.count(MAX_NODES, INSTANCE_BYTES) }, () => {
    const instance = readInstance(reader);
    const version = readVersion(reader);
    const lowWatermark = Math.max(version - reader.number(), 0);
    const ageUs = readAge(reader);
    const knownAgeUs = readAge(reader);
    reader.skipExtension();
    return { instance, version, lowWatermark, ageUs, knownAgeUs };
  });
  const deltas: Delta[] = [];
  let next = reader.byte();
  for (; next === DELTA_MARKS.delta; next = reader.byte()) deltas.push(readDelta(reader));
  if (next !== DELTA_MARKS.end && next !== DELTA_MARKS.truncated)
    throw new MalformedMessage("no end marker");
  const page = reader.left > 0 ? readPage(reader, skipsStates) : undefined;
  if (reader.left > 0 && !skipsStates) throw new MalformedMessage("data after the end marker");
  return { header, digest, deltas, isTruncated: next === DELTA_MARKS.truncated, page };
}

/** Returns the layout version of a message; undefined if the bytes do not begin like one. */
export function versionOf(bytes: Uint8Array): number | undefined {
  return bytes.length > 4 && bytes[0] === MAGIC[0] && bytes[1] === MAGIC[1] ? bytes[2] : undefined;
}

function readHeader(reader: ByteReader): Header {
  if (reader.byte() !== MAGIC[0] || reader.byte() !== MAGIC[1])
    throw new MalformedMessage("not a message");
  if (reader.byte() !== MESSAGE_VERSION) throw new MalformedMessage("unsupported version");
  const kind = KINDS[reader.byte()];
  if (kind === undefined) throw new MalformedMessage("unknown kind");
  const flags = reader.byte();
  return {
    kind,
    hasJoined: (flags & HEADER_FLAGS.hasJoined) !== 0,
    declinesPush: (flags & HEADER_FLAGS.declinesPush) !== 0,
    hasAllCounts: (flags & HEADER_FLAGS.hasAllCounts) !== 0,
    instance: readInstance(reader),
    address: reader.string(MAX_ADDRESS),
    region: reader.string(MAX_REGION),
    to: reader.string(MAX_ADDRESS),
    askedAddress: reader.string(MAX_ADDRESS),
    timestamp: reader.number(),
    echo: reader.number(),
    wanted: readWanted(reader),
  };
}

function readWanted(reader: ByteReader): PageCursor | undefined {
  const from = reader.optional();
  return from === undefined ? undefined : { from, listing: reader.number() };
}

function readDelta(reader: ByteReader): Delta {
  const instance = readInstance(reader);
  const hasLeft = reader.boolean();
  const address = reader.string(MAX_ADDRESS);
  const region = reader.string(MAX_REGION);
  const from = readVersion(reader);
  const loggedAfter = readVersion(reader);
  const registers: ReceivedRegister[] = [];
  let version = from;
  for (let step = reader.number(); step !== END_OF_REGISTERS; step = reader.number()) {
    version += step;
    if (version > MAX_READ_VERSION) throw new MalformedMessage("a version is too large");
    const id = (registers.at(-1)?.id ?? from) + reader.signed();
    registers.push(readRegister(reader, version, id));
  }
  const to = readVersion(reader);
  if (to < version) throw new MalformedMessage("the last version is too small");
  const isComplete = reader.boolean();
  const ageUs = readAge(reader);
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

const NO_WINDOWS: readonly ReceivedWindow[] = [];

function readRegister(reader: ByteReader, version: number, id: number): ReceivedRegister {
  const flags = reader.byte();
  const names =
    id === version ? readNames(reader, version, (flags & REGISTER_FLAGS.hasIds) !== 0) : undefined;
  const ageUs = flags & REGISTER_FLAGS.hasAge ? readAge(reader) : 0;
  const units = reader.signed();
  if (Math.abs(units) > MAX_SENT_UNITS) throw new MalformedMessage("too many units");
  const demand = reader.byte();
  const levels = new Array<number>((flags & LIMITS_MASK) + 1);
  for (let index = 0; index < levels.length; index += 1) levels[index] = reader.byte();
  const windows = flags & REGISTER_FLAGS.hasWindows ? readWindows(reader) : NO_WINDOWS;
  const reset = flags & REGISTER_FLAGS.hasReset ? readReset(reader) : undefined;
  if (flags & REGISTER_FLAGS.hasExtension) reader.skipExtension();
  return { version, id, names, ageUs, units, demand, levels, reset, windows };
}

function readReset(reader: ByteReader): Reset {
  const version = readVersion(reader);
  const cut = new Map<string, WriterCut>();
  for (let writers = reader.count(MAX_NODES, INSTANCE_BYTES); writers > 0; writers -= 1) {
    const instance = readInstance(reader);
    const version = readVersion(reader);
    const totals = [];
    for (let left = reader.number(); left > 0; left -= 1) totals.push(readTotal(reader));
    cut.set(instance, { version, totals });
  }
  return { version, cut };
}

function readWindows(reader: ByteReader): ReceivedWindow[] {
  // Array.from() would take most of the time of a message.
  const windows = new Array<ReceivedWindow>(reader.count(MAX_LIMITS, 2));
  for (let index = 0; index < windows.length; index += 1) {
    const ageUs = readAge(reader);
    const present = reader.optional();
    windows[index] =
      present === undefined
        ? { ageUs, present: ALL_UNITS, before: 0 }
        : { ageUs, present, before: reader.number() };
  }
  return windows;
}

function readNames(reader: ByteReader, first: number, hasIds: boolean): ReceivedNames {
  const policy = reader.repeatedString(MAX_POLICY);
  const key = reader.string(MAX_COUNTED);
  const version = first + readVersion(reader);
  const life = reader.byte();
  if (!hasIds) return { policy, key, version, life };
  const ids = parseLimitIds(reader.repeatedString(MAX_LIMITS * MAX_POLICY));
  return { policy, key, version, life, ids };
}

function readVersion(reader: ByteReader): number {
  const version = reader.number();
  if (version > MAX_READ_VERSION) throw new MalformedMessage("a version is too large");
  return version;
}

function readAge(reader: ByteReader): number {
  return 1_000 * Math.min(reader.number(), MAX_AGE_MS);
}

function readInstance(reader: ByteReader): string {
  return Buffer.from(reader.raw(INSTANCE_BYTES)).toString("hex");
}
