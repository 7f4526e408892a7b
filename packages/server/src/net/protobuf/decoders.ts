// Decodes the messages of clients with protobufjs, as the files in proto/ define them.

import type { Reader, Type } from "protobufjs";
import { messageOf } from "tidegate/internal/platform";
import { loadProto, loadProtobufjs } from "./encoders.ts";

/** The message of a client is invalid. The text can be sent to that client. */
export class WireError extends Error {}

/**
 * The most fields of a message, nested ones included. A field of two bytes can become an object, so without this bound
 * one message could expand into millions.
 */
export const MAX_FIELDS = 65_536;

const AS_OBJECT = { longs: Number };

/** The tag of a field has its number, and in the low three bits its wire type. */
const WIRE_TYPE_BITS = 3;
const WIRE_TYPE_MASK = 0b111;
const LENGTH_DELIMITED = 2;
/** The depth of nesting of a field of the message itself. */
const TOP_LEVEL = 0;

/**
 * Returns the decoder of a message, which throws WireError. Absent fields and empty lists are left out. Numbers beyond
 * 2^53 are rounded, which is exact enough to reject them.
 * @param strings "latin1" accepts any bytes, one character for each.
 */
export function createDecoder<Message>(
  protoFile: string,
  name: string,
  strings: "utf8" | "latin1" = "utf8",
): (bytes: Buffer) => Message {
  let type: Type | undefined;
  return (bytes) => {
    // The proto file is loaded on first use, because most commands need none.
    type ??= loadProto(protoFile).lookupType(name);

    const reader = createBoundedReader(bytes);
    if (strings === "latin1") readStringsAsLatin1(reader);

    try {
      return type.toObject(type.decode(reader), AS_OBJECT) as Message;
    } catch (error) {
      throw invalidMessage(error);
    }
  };
}

/** protobufjs has no option for this. It reads each string through `stringVerify`, which rejects invalid UTF-8. */
function readStringsAsLatin1(reader: Reader): void {
  reader.stringVerify = () => (reader.bytes() as Buffer).toString("latin1");
}

/** Returns a reader that throws after MAX_FIELDS. protobufjs has no such bound, but calls `tag` once for each field. */
function createBoundedReader(bytes: Buffer): Reader {
  const reader = loadProtobufjs().Reader.create(bytes);
  const readTag = reader.tag;
  let fields = 0;
  reader.tag = () => {
    fields += 1;
    if (fields > MAX_FIELDS) {
      throw new RangeError(`it has more than ${MAX_FIELDS} fields; split it`);
    }
    return readTag.call(reader);
  };
  return reader;
}

/**
 * Yields each string or nested message with this field number, still encoded. It keeps none of them, so it needs no
 * bound on the number of fields.
 * @throws WireError
 */
export function* readEach(bytes: Buffer, field: number): Generator<Buffer> {
  const reader = loadProtobufjs().Reader.create(bytes);
  try {
    while (reader.pos < reader.len) {
      const tag = reader.tag();
      const number = tag >>> WIRE_TYPE_BITS;
      const wireType = tag & WIRE_TYPE_MASK;
      if (number === field && wireType === LENGTH_DELIMITED) yield reader.bytes() as Buffer;
      else reader.skipType(wireType, TOP_LEVEL, number);
    }
  } catch (error) {
    throw invalidMessage(error);
  }
}

function invalidMessage(cause: unknown): WireError {
  return new WireError(`the message cannot be decoded: ${messageOf(cause)}`, { cause });
}
