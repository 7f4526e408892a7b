// The wait of a denied gRPC call as a google.rpc.RetryInfo. Without it, OpenTelemetry's exporters drop their batch.
// Source: status.proto and error_details.proto in https://github.com/googleapis/googleapis/tree/master/google/rpc.

const TYPE_URL = "type.googleapis.com/google.rpc.RetryInfo";

/** Returns the bytes of each trailer. */
export function retryInfoTrailers(
  { code, details }: { code: number; details: string },
  waitMs: number,
): Record<string, number[]> {
  const duration = encodeMessage(Math.floor(waitMs / 1_000), (waitMs % 1_000) * 1e6);
  const retryInfo = encodeMessage(duration);
  return {
    "grpc-status-details-bin": encodeMessage(
      code,
      toUtf8(details),
      encodeMessage(toUtf8(TYPE_URL), retryInfo),
    ),
    // The exporter for Python reads only this one.
    "google.rpc.retryinfo-bin": retryInfo,
  };
}

/** Encodes a protobuf message whose fields are numbered from 1. Each is an integer below 2^31, or bytes. */
function encodeMessage(...fields: (number | number[])[]): number[] {
  return fields.flatMap((value, index) => {
    const tag = (index + 1) << 3;
    return typeof value === "number"
      ? [tag, ...toVarint(value)]
      : [tag | 2, ...toVarint(value.length), ...value];
  });
}

function toVarint(value: number): number[] {
  return value < 128 ? [value] : [(value & 127) | 128, ...toVarint(value >> 7)];
}

const toUtf8 = (text: string) => [...new TextEncoder().encode(text)];
