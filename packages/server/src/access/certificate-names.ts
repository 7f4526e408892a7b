// Reads the identity of a client from its certificate.

import type { Socket } from "node:net";
import { TLSSocket } from "node:tls";

/**
 * Returns the alternative names (DNS, URI and email), or else the common name. Returns undefined if the client has no
 * valid certificate of the client authority.
 */
export function certificateNames(socket: Socket): readonly string[] | undefined {
  if (!(socket instanceof TLSSocket) || !socket.authorized) return undefined;
  const certificate = socket.getPeerX509Certificate();
  if (certificate === undefined) return undefined;
  // Node escapes commas and line breaks within a name.
  const entries = certificate.subjectAltName?.split(", ") ?? certificate.subject?.split("\n") ?? [];
  return entries.flatMap((entry) => /^(?:DNS:|URI:|email:|CN=)(.+)$/.exec(entry)?.[1] ?? []);
}
