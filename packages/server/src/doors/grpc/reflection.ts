// Server reflection (v1 and v1alpha), so that grpcurl and other clients need no proto file. The first call reads the
// proto files.

import { invalidArgument } from "../../net/http2/error-status.ts";
import type { Method, ServerCall, StreamHandler } from "../../net/http2/method.ts";
import { STATUS } from "../../net/http2/status.ts";
import { tag, WIRE, WireError, WireReader } from "../../net/protobuf/wire-reader.ts";
import type { Descriptors } from "./descriptors.ts";

/** Fields of ServerReflectionRequest. */
const FILE_BY_NAME = 3;
const FILE_OF_SYMBOL = 4;
const LIST_SERVICES = 7;
/** Fields of ServerReflectionResponse. */
const ORIGINAL_REQUEST = 2;
const FILES = 4;
const SERVICES = 6;
const ERROR = 7;

/** Returns the methods by path. `failed` receives the error if the proto files cannot be read. */
export function createReflectionMethods(
  failed: (error: unknown) => void,
  protoFiles: readonly string[],
): [string, Method][] {
  let loading: Promise<Descriptors> | undefined;
  const open = (call: ServerCall): StreamHandler => {
    loading ??= import("./descriptors.ts").then(({ loadDescriptors }) =>
      loadDescriptors(protoFiles),
    );
    const loaded = loading.catch((error: unknown) => {
      failed(error);
      // The next call reads them again.
      loading = undefined;
      call.end({ code: STATUS.internal, details: "internal error" });
      return undefined;
    });
    return {
      message(bytes) {
        const request = Buffer.from(bytes);
        loaded.then((descriptors) => {
          if (descriptors !== undefined) answer(call, request, descriptors);
        });
      },
      ended: () => void loaded.then(() => call.end()),
    };
  };
  return ["v1", "v1alpha"].map((version) => [
    `/grpc.reflection.${version}.ServerReflection/ServerReflectionInfo`,
    { kind: "stream", isPublic: true, open },
  ]);
}

function answer(call: ServerCall, request: Buffer, descriptors: Descriptors): void {
  try {
    const original = encode(ORIGINAL_REQUEST, request);
    call.send(Buffer.concat([original, responseTo(request, descriptors)]));
  } catch (error) {
    if (!(error instanceof WireError)) throw error;
    call.end(invalidArgument(error.message));
  }
}

/** Returns the field of the response that answers the request. */
function responseTo(request: Buffer, { services, files, symbols }: Descriptors): Buffer {
  const reader = new WireReader(request);
  let kind = 0;
  let name = "";
  reader.readFields((field) => {
    const number = field >>> 3;
    if (number > 2) kind = number;
    if ((field & 7) === WIRE.bytes && number !== 5) name = reader.string("the request", "");
  });
  if (kind === LIST_SERVICES)
    return encode(
      SERVICES,
      ...services.map((service) => encode(1, encode(1, Buffer.from(service)))),
    );
  const file = kind === FILE_BY_NAME ? files.get(name) : symbols.get(name);
  if (kind !== FILE_BY_NAME && kind !== FILE_OF_SYMBOL)
    return encodeError(STATUS.notFound, "the services have no extensions");
  return file === undefined
    ? encodeError(STATUS.notFound, `unknown name "${name}"`)
    : encode(FILES, encode(1, file));
}

function encodeError(code: number, message: string): Buffer {
  return encode(ERROR, Buffer.from([tag(1, WIRE.varint), code]), encode(2, Buffer.from(message)));
}

/** Encodes a field with a string, bytes, or a message. */
function encode(field: number, ...parts: readonly Buffer[]): Buffer {
  const value = Buffer.concat(parts);
  const head = [tag(field, WIRE.bytes)];
  let rest = value.length;
  for (; rest >= 0x80; rest >>>= 7) head.push((rest & 0x7f) | 0x80);
  head.push(rest);
  return Buffer.concat([Buffer.from(head), value]);
}
