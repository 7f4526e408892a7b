// Encodes the wait of a denied gRPC call as a google.rpc.RetryInfo. Without it, OpenTelemetry's exporters drop their
// batch instead of retrying. The library has no dependencies, so these few protobuf messages are written by hand:
//
//   Status    { 1: code, 2: message, 3: Any }
//   Any       { 1: type_url, 2: RetryInfo }
//   RetryInfo { 1: Duration }
//   Duration  { 1: seconds, 2: nanos }
//
// Source: status.proto and error_details.proto in https://github.com/googleapis/googleapis/tree/master/google/rpc.

type Bytes = number[];

const RETRY_INFO_TYPE_URL = "type.googleapis.com/google.rpc.RetryInfo";

/** The wire types of protobuf. */
const VARINT = 0;
const LENGTH_DELIMITED = 2;

/** Returns the bytes of each trailer, by its name. */
export function retryInfoTrailers(
  { code, details }: { code: number; details: string },
  waitMs: number,
): Record<string, Bytes> {
  const seconds = Math.floor(waitMs / 1_000);
  const nanos = (waitMs % 1_000) * 1e6;

  const duration = encodeMessage(seconds, nanos);
  const retryInfo = encodeMessage(duration);
  const any = encodeMessage(toUtf8(RETRY_INFO_TYPE_URL), retryInfo);
  const status = encodeMessage(code, toUtf8(details), any);

  return {
    "grpc-status-details-bin": status,
    // The exporter for Python reads only this one.
    "google.rpc.retryinfo-bin": retryInfo,
  };
}

/** Encodes a protobuf message whose fields are numbered from 1. Each is an integer below 2^31, or bytes. */
function encodeMessage(...fields: (number | Bytes)[]): Bytes {
  return fields.flatMap((value, index) => {
    const tag = (wireType: number) => ((index + 1) << 3) | wireType;
    return typeof value === "number"
      ? [tag(VARINT), ...toVarint(value)]
      : [tag(LENGTH_DELIMITED), ...toVarint(value.length), ...value];
  });
}

/** Seven bits in each byte, the lowest first. The top bit means that another byte follows. */
function toVarint(value: number): Bytes {
  return value < 0x80 ? [value] : [(value & 0x7f) | 0x80, ...toVarint(value >> 7)];
}

function toUtf8(text: string): Bytes {
  return [...new TextEncoder().encode(text)];
}
