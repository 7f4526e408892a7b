// Loads the certificates of the ports, and renews them when their files change. A renewal keeps open connections, and
// invalid files change nothing.

import { constants, createPrivateKey, X509Certificate } from "node:crypto";
import { createSecureContext, type Server, type TlsOptions } from "node:tls";
import type { HttpTransport, PeerTls } from "tidegate/gossip";
import { asTrustAnchors } from "tidegate/internal/options";
import { messageOf } from "tidegate/internal/platform";
import { readPemFiles } from "../config/pem-files.ts";
import { watchFiles } from "../config/watch-files.ts";
import type { Secure } from "../net/tcp-server.ts";
import type { Infrastructure } from "../telemetry/infrastructure.ts";
import type { TlsSettings } from "./tls-settings.ts";

/** The paths of a certificate with its chain, of its key, and of the authority of the clients. */
interface TlsFiles {
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
  readonly ca?: string | undefined;
}

/** The contents of those files. */
interface TlsPems {
  readonly cert: string;
  readonly key: string;
  readonly ca?: string | undefined;
}

export interface Certificates {
  /** Creates a server that gets each renewed certificate. Undefined if HTTP, gRPC and the admin port use clear text. */
  readonly secure: Secure | undefined;
  stop(): void;
}

export function watchCertificates(
  { tls, peers }: TlsSettings & { readonly peers?: { readonly tls: TlsFiles } },
  peerTransport: Pick<HttpTransport, "setTls"> | undefined,
  infrastructure: Infrastructure,
): Certificates {
  const servers: Server[] = [];
  const serverFiles = followFiles("tls", { ...tls, ca: tls.clientCa }, infrastructure, (pems) => {
    for (const server of servers) server.setSecureContext(toServerOptions(pems));
  });
  const peerFiles = followFiles("peers.tls", peers?.tls ?? {}, infrastructure, (pems) => {
    // The configuration requires `ca` for peers.
    peerTransport?.setTls(pems as PeerTls);
  });

  const byPort = { http: serverFiles, grpc: serverFiles, admin: serverFiles, peers: peerFiles };
  infrastructure.metrics.add(() => [
    {
      name: "rate_limiter_certificate_expiry_timestamp_seconds",
      help: "End of the validity of this node's certificate, by port, in Unix time.",
      samples: Object.entries(byPort).flatMap(([port, files]) =>
        files === undefined ? [] : [{ labels: { port }, value: expirySeconds(files.current()) }],
      ),
    },
  ]);

  function stop(): void {
    serverFiles?.stop();
    peerFiles?.stop();
  }
  if (serverFiles === undefined) return { secure: undefined, stop };

  const secure: Secure = (create) => {
    const server = create(toServerOptions(serverFiles.current()));
    servers.push(server);
    return server;
  };
  return { secure, stop };
}

function toServerOptions({ cert, key, ca }: TlsPems): TlsOptions {
  return {
    cert,
    key,
    ca: ca ? asTrustAnchors(ca) : ca,
    // Probes have no certificate, so the handshake accepts all clients. Access rejects their calls.
    requestCert: ca !== undefined,
    rejectUnauthorized: false,
    // A connection keeps the identity of its first handshake.
    secureOptions: constants.SSL_OP_NO_RENEGOTIATION,
  };
}

function expirySeconds({ cert }: TlsPems): number {
  return new X509Certificate(cert).validToDate.getTime() / 1_000;
}

/** Calls `apply` now, and after each valid change of the files. Returns undefined if no certificate is configured. */
function followFiles(
  setting: string,
  files: TlsFiles,
  { timers, logger }: Infrastructure,
  apply: (pems: TlsPems) => void,
): { current(): TlsPems; stop(): void } | undefined {
  if (files.cert === undefined) return undefined;
  const paths = [files.cert, files.key, files.ca].filter((path) => path !== undefined);
  // The configuration has been checked, so a certificate comes with its key.
  const read = () => readPemFiles(files) as TlsPems;

  let current = read();
  apply(current);

  function renew(): void {
    try {
      const next = read();
      if (next.cert === current.cert && next.key === current.key && next.ca === current.ca) return;

      const validTo = validate(next).validToDate.toISOString();
      apply(next);
      current = next;
      logger.info({ setting, validTo }, "loaded the changed certificate files");
    } catch (error) {
      const fields = { setting, paths, reason: messageOf(error) };
      logger.error(fields, "the changed certificate files are not valid; keeping the old ones");
    }
  }

  // The versions start as unknown, so a change right after the first read is found too.
  const versions = new Map(paths.map((path) => [path, ""]));
  return { current: () => current, stop: watchFiles(versions, timers, renew) };
}

function validate({ cert, key, ca }: TlsPems): X509Certificate {
  const certificate = new X509Certificate(cert);
  if (!certificate.checkPrivateKey(createPrivateKey(key))) {
    throw new Error("the key does not belong to the certificate");
  }
  createSecureContext({ cert, key, ca });
  return certificate;
}
