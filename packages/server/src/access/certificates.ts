// The certificates of the ports, renewed when their files change. Open connections stay. Wrong files change nothing.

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

/** A certificate with its chain, its key, and the authority of the clients: paths, or PEM strings. */
interface TlsFiles {
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
  readonly ca?: string | undefined;
}

type TlsPems = TlsFiles & { readonly cert: string; readonly key: string };

export interface Certificates {
  /** Undefined if HTTP, gRPC and the admin port use clear text. */
  readonly secure: Secure | undefined;
  stop(): void;
}

export function watchCertificates(
  { tls, peers: peerSettings }: TlsSettings & { readonly peers?: { readonly tls: TlsFiles } },
  peers: Pick<HttpTransport, "setTls"> | undefined,
  infrastructure: Infrastructure,
): Certificates {
  /** The current certificates in PEM. */
  const byPort: Record<string, string> = {};
  const servers: Server[] = [];
  let options: TlsOptions;
  const stopOwn = follow(
    "tls",
    { ...tls, ca: tls.clientCa },
    infrastructure,
    ({ cert, key, ca }) => {
      options = {
        cert,
        key,
        ca: ca && asTrustAnchors(ca),
        // Probes have no certificate, so the handshake accepts all clients. Access rejects their calls.
        requestCert: ca !== undefined,
        rejectUnauthorized: false,
        // A connection keeps the identity of its first handshake.
        secureOptions: constants.SSL_OP_NO_RENEGOTIATION,
      };
      for (const server of servers) server.setSecureContext(options);
      Object.assign(byPort, { http: cert, grpc: cert, admin: cert });
    },
  );
  const stopPeers = follow("peers.tls", peerSettings?.tls ?? {}, infrastructure, (renewed) => {
    peers?.setTls(renewed as PeerTls);
    byPort.peers = renewed.cert;
  });
  infrastructure.metrics.add(() => [
    {
      name: "rate_limiter_certificate_expiry_timestamp_seconds",
      help: "End of the validity of this node's certificate, by port, in Unix time.",
      samples: Object.entries(byPort).map(([port, pem]) => {
        return { labels: { port }, value: new X509Certificate(pem).validToDate.getTime() / 1_000 };
      }),
    },
  ]);
  const secure: Secure = (create) => {
    const server = create(options);
    servers.push(server);
    return server;
  };
  return {
    secure: stopOwn && secure,
    stop() {
      stopOwn?.();
      stopPeers?.();
    },
  };
}

/** Calls `use` now, and after each valid change of the files. Returns a function that ends this. */
function follow(
  setting: string,
  files: TlsFiles,
  { timers, logger }: Infrastructure,
  use: (tls: TlsPems) => void,
): (() => void) | undefined {
  if (files.cert === undefined) return undefined;
  let used = readPemFiles(files) as TlsPems;
  use(used);
  const paths = [files.cert, files.key, files.ca].filter((path) => path !== undefined);
  return watchFiles(new Map(paths.map((path) => [path, ""])), timers, () => {
    try {
      const read = readPemFiles(files) as TlsPems;
      if (read.cert === used.cert && read.key === used.key && read.ca === used.ca) return;
      const validTo = validate(read).validToDate.toISOString();
      use(read);
      used = read;
      logger.info({ setting, validTo }, "loaded the changed certificate files");
    } catch (error) {
      const fields = { setting, paths, reason: messageOf(error) };
      logger.error(fields, "the changed certificate files are not valid; keeping the old ones");
    }
  });
}

function validate({ cert, key, ca }: TlsPems): X509Certificate {
  const certificate = new X509Certificate(cert);
  if (!certificate.checkPrivateKey(createPrivateKey(key))) {
    throw new Error("the key does not belong to the certificate");
  }
  createSecureContext({ cert, key, ca });
  return certificate;
}
