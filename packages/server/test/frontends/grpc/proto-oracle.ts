// protobufjs with the proto file: writes requests and reads responses, as a reference for the codec.

import { anyCharacter, fc } from "tidegate-test-support/fast-check";
import { PROTO_FILE, protobuf } from "../../service-support.ts";

const root = new protobuf.Root().loadSync(PROTO_FILE, { keepCase: true });
const type = (name: string) => root.lookupType(`tidegate.v1.${name}`);

/** Writes a message. */
export function encode(name: string, message: object): Buffer {
  return Buffer.from(type(name).encode(message).finish());
}

/** Reads a message; fields that have no presence are there with their defaults. */
export function decode(name: string, bytes: Uint8Array): Record<string, unknown> {
  return type(name).toObject(type(name).decode(bytes), { longs: Number, defaults: true });
}

/** Reads a message in canonical encoding, without absent fields; returns undefined for any other bytes. */
export function decodeCanonical(name: string, bytes: Buffer): Record<string, unknown> | undefined {
  const message = readLoosely(name, bytes);
  return message !== undefined && encode(name, message).equals(bytes) ? message : undefined;
}

function readLoosely(name: string, bytes: Uint8Array): Record<string, unknown> | undefined {
  try {
    return type(name).toObject(type(name).decode(bytes), { longs: Number });
  } catch {
    return undefined;
  }
}

/** Any text, most of it of few bytes, some of several bytes a character. */
export function text(maxLength: number): fc.Arbitrary<string> {
  return fc.oneof(
    fc.string({ maxLength, unit: anyCharacter }),
    fc.string({ maxLength, unit: "grapheme-ascii" }),
  );
}
