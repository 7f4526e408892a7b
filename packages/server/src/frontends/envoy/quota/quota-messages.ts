// Reads and writes the messages of proto/envoy/service/quota/v3/rlqs.proto.

import type { Steps } from "tidegate-control/base";
import type { Assignment } from "tidegate-envoy-quota";
import { bytesTag, varintTag, WireReader } from "../../../net/protobuf/wire-reader.ts";
import { writer } from "../../../net/protobuf/wire-writer.ts";
import { MAX_UINT32 } from "../units.ts";

/** The entries of a bucket's id. */
export type BucketId = ReadonlyMap<string, string>;

export interface BucketReport {
  /** Undefined if the id is empty or not UTF-8. No valid answer can name such a bucket. */
  id: BucketId | undefined;
  seconds: number;
  allowed: number;
  denied: number;
}

const DAY_SECONDS = 86_400;
const ACTIONS_PER_STEP = 100;
const ALLOW_ALL = 0;
const DENY_ALL = 1;

/** @throws WireError if the message is invalid. */
export function readDomain(message: Buffer): string {
  const reader = new WireReader(message);
  let domain = "";
  reader.readFields((field) => {
    if (field === bytesTag(1)) domain = reader.string("domain");
  });
  return domain;
}

/** Decodes one at a time: to keep 50,000 would make garbage collections long. @throws WireError */
export function* readReports(message: Buffer): Generator<BucketReport> {
  const reader = new WireReader(message);
  for (let field = reader.nextField(); field !== 0; field = reader.nextField())
    if (field === bytesTag(2)) yield readReport(reader);
}

function readReport(reader: WireReader): BucketReport {
  const report: BucketReport = { id: undefined, seconds: 0, allowed: 0, denied: 0 };
  const count = () => Math.max(0, reader.int64());
  reader.readNested((field) => {
    if (field === bytesTag(1)) report.id = readId(reader);
    if (field === varintTag(3)) report.allowed = count();
    if (field === varintTag(4)) report.denied = count();
    if (field !== bytesTag(2)) return;
    reader.readNested((part) => {
      if (part === varintTag(1)) report.seconds = count();
    });
  });
  return report;
}

function readId(reader: WireReader): BucketId | undefined {
  const end = reader.lengthDelimitedEnd();
  const id = new Map<string, string>();
  try {
    reader.readFields((field) => {
      if (field === bytesTag(1)) id.set(...readEntry(reader));
    }, end);
    return id.size > 0 ? id : undefined;
  } catch {
    reader.position = end;
    return undefined;
  }
}

function readEntry(reader: WireReader): [string, string] {
  const entry: [string, string] = ["", ""];
  reader.readNested((field) => {
    if (field === bytesTag(1)) entry[0] = reader.string("key");
    if (field === bytesTag(2)) entry[1] = reader.string("value");
  });
  return entry;
}

/** Returns the name of a bucket. It does not depend on the order of the entries, which Envoy changes. */
export function nameOf(id: BucketId): string {
  return JSON.stringify([...id].sort(([one], [other]) => (one < other ? -1 : 1)));
}

/** Writes assignments, by the names from `nameOf`. Undefined abandons a bucket. */
export function* writeActions(
  assignments: ReadonlyMap<string, Assignment | undefined>,
): Steps<Buffer> {
  const pieces: Buffer[] = [];
  const step: [string, Assignment | undefined][] = [];
  const encodeStep = () => writer.encode(() => step.splice(0).forEach(writeAction));
  for (const action of assignments) {
    if (step.push(action) < ACTIONS_PER_STEP) continue;
    pieces.push(encodeStep());
    yield;
  }
  return Buffer.concat([...pieces, encodeStep()]);
}

function writeAction([name, assignment]: [string, Assignment | undefined]): void {
  writer.nested(1, () => {
    writer.nested(1, () => (JSON.parse(name) as [string, string][]).forEach(writeEntry));
    if (assignment === undefined) writer.nested(3, () => undefined);
    else writer.nested(2, () => writeAssignment(assignment));
  });
}

function writeEntry([key, value]: [string, string]): void {
  writer.nested(1, () => {
    writer.string(1, key);
    writer.string(2, value);
  });
}

function writeAssignment({ capacity, perSecond, seconds }: Assignment): void {
  writer.wrappedInt64(2, seconds);
  if (perSecond === 0 || perSecond > MAX_UINT32) {
    writer.nested(3, () => writer.presentInt64(1, perSecond === 0 ? DENY_ALL : ALLOW_ALL));
    return;
  }
  // Envoy refills evenly, so a long interval only makes the rate exact. It ignores a change of the interval alone.
  const interval = perSecond * DAY_SECONDS <= MAX_UINT32 ? DAY_SECONDS : 1;
  const writeBucket = () => {
    writer.int64(1, Math.min(capacity, MAX_UINT32));
    writer.wrappedInt64(2, Math.max(1, Math.round(perSecond * interval)));
    writer.wrappedInt64(3, interval);
  };
  writer.nested(3, () => writer.nested(3, writeBucket));
}
