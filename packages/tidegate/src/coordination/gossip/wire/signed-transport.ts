// Wraps the transport of gossip. It signs outgoing messages if there is a secret, rejects incoming ones that are too
// large, unsigned or malformed, and reports all of them to telemetry. The signature is an HMAC-SHA-256 (RFC 2104) that
// follows the message.

import { createHmac, timingSafeEqual } from "node:crypto";
import type { GossipMessage, InternalTelemetry, Warning } from "../../../ports/telemetry.ts";
import type { Transport } from "../../../ports/transport.ts";
import { MESSAGE_VERSION } from "./layout.ts";
import { versionOf } from "./read-message.ts";

const SIGNATURE_BYTES = 32;
/** A full message may exceed `maxMessageBytes` by its last register and its signature. */
const SLACK_BYTES = 65_536;

const OTHER_VERSION: Warning = {
  code: "TIDEGATE_OTHER_VERSION",
  message:
    "A node sends gossip in the format of another version of Tidegate. Its messages are rejected, so the nodes " +
    "of each version count separately, and together can exceed the limit. Run one version on all nodes.",
};

export interface SignedTransport extends Pick<Transport, "send" | "close"> {
  /** Starts to receive. If `read` throws, the message is rejected as malformed. */
  open(read: (message: Uint8Array) => void): void | Promise<void>;
}

type Rejection = NonNullable<GossipMessage["reason"]>;

interface SigningOptions {
  readonly transport: Transport;
  /** The first one signs, and each is accepted. Empty if messages are not signed. */
  readonly secrets: readonly string[];
  readonly maxMessageBytes: number;
}

export function withSignatures(
  { transport, secrets, maxMessageBytes }: SigningOptions,
  telemetry: InternalTelemetry | undefined,
): SignedTransport {
  const maxBytes = maxMessageBytes + SLACK_BYTES;
  const [ownSecret] = secrets;
  const signatureBytes = ownSecret === undefined ? 0 : SIGNATURE_BYTES;
  let hasWarnedOfVersion = false;

  /** Passes a valid message to `read`, or returns the reason to reject it. */
  function verifyAndRead(
    bytes: Uint8Array,
    read: (message: Uint8Array) => void,
  ): Rejection | undefined {
    if (bytes.length > maxBytes) return "too-large";

    const version = versionOf(bytes);
    if (version === undefined) return "malformed";
    if (version !== MESSAGE_VERSION) return "version";

    if (bytes.length < signatureBytes) return "unsigned";
    const message = bytes.subarray(0, bytes.length - signatureBytes);
    const signature = bytes.subarray(message.length);
    const isSignedWith = (secret: string) => timingSafeEqual(sign(secret, message), signature);
    if (secrets.length > 0 && !secrets.some(isSignedWith)) return "unsigned";

    try {
      read(message);
      telemetry?.gossiped?.({ direction: "received", bytes: bytes.length });
      return undefined;
    } catch {
      // Catch every error, because a forged message must not end the process.
      return "malformed";
    }
  }

  function reportRejection(reason: Rejection, bytes: number): void {
    telemetry?.gossiped?.({ direction: "rejected", bytes, reason });
    if (reason === "version" && !hasWarnedOfVersion) {
      telemetry?.onWarning?.(OTHER_VERSION);
      hasWarnedOfVersion = true;
    }
  }

  return {
    open(read) {
      const receive = (bytes: Uint8Array): boolean => {
        const reason = verifyAndRead(bytes, read);
        if (reason === undefined) return true;

        reportRejection(reason, bytes.length);
        return false;
      };
      return transport.open(receive, maxBytes);
    },

    send(address, message) {
      const bytes = new Uint8Array(message.length + signatureBytes);
      bytes.set(message);
      if (ownSecret !== undefined) {
        bytes.set(sign(ownSecret, message), message.length);
      }

      telemetry?.gossiped?.({ direction: "sent", bytes: bytes.length });
      transport.send(address, bytes);
    },

    close: () => transport.close(),
  };
}

function sign(secret: string, message: Uint8Array): Uint8Array {
  return createHmac("sha256", secret).update(message).digest();
}
