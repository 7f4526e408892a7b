// Runs a decoder of gRPC requests, for tests in which it may either read or reject the bytes.

import { TidegateError } from "tidegate";
import { WireError } from "../../../src/net/protobuf/decoders.ts";
import { withoutUndefined } from "./without-undefined.ts";

export type Decoder = (bytes: Buffer) => unknown;
type Decoded = { readonly value: unknown } | { readonly rejection: string };

/** Returns the decoded value, or the decoder's error about the message. Any other error fails the test. */
export function tryDecode(decoder: Decoder, bytes: Buffer): Decoded {
  try {
    return { value: withoutUndefined(decoder(bytes)) };
  } catch (error) {
    if (error instanceof WireError || error instanceof TidegateError) {
      return { rejection: error.message };
    }
    throw error;
  }
}
