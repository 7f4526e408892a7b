// The configuration of a service, after validation. The configuration file, environment variables and command line all
// end up in this type.

import type { CoordinationName, PolicyOptions } from "tidegate";
import type { PeerTls } from "tidegate/gossip";
import type { RedisTls } from "tidegate/redis";
import type { Grant } from "./access/caller.ts";
import type { EnvoyConfiguration } from "./doors/envoy/envoy-configuration.ts";
import type { Gate } from "./doors/gate/gate.ts";

/** The least severe level to log; "silent" logs nothing. */
export type LogLevel = "debug" | "info" | "warn" | "error" | "silent";

/** A certificate with its chain, its key, and the authority that signs the certificates of clients. */
export interface TlsFiles {
  readonly cert: string;
  readonly key: string;
  readonly ca?: string;
}

/** TLS of the HTTP, gRPC and admin ports, as texts in PEM. */
export interface TlsConfiguration extends TlsFiles {
  /** The files of the texts. If they are set, the service follows their changes. */
  readonly paths?: TlsFiles;
  /** With `ca`: whether each call needs a client certificate. Default: "required". */
  readonly clientCertificate?: "required" | "optional";
}

/** How the nodes of a service with gossip find and reach each other. */
export interface PeersConfiguration {
  /** The address to listen on. */
  readonly host: string;
  /** 0 takes any free port. */
  readonly port: number;
  /** The address at which other nodes reach this one, with or without a port. Default: derived from `host`. */
  readonly advertise?: string;
  /** All nodes, as a list of addresses or as a DNS name with a port. Exactly one of the two is set. */
  readonly members?: readonly string[];
  readonly dns?: string;
  /** Shared by all nodes, at least 16 characters. Optional only with `tls`. */
  readonly secret?: string;
  /** Mutual TLS between nodes. */
  readonly tls?: PeerTls & Pick<TlsConfiguration, "paths">;
}

/** Settings of gossip, with every default filled in. */
export interface GossipConfiguration {
  /** Time between exchanges of counts within a region, 10 to 60,000. */
  readonly intervalMs: number;
  /** Number of peers in each exchange, 1 to 16. */
  readonly fanout: number;
  /** Time between exchanges with other regions, `intervalMs` to 60,000. */
  readonly regionIntervalMs: number;
  /** Size of the largest message, 1,024 to 4,000,000. */
  readonly maxMessageBytes: number;
  readonly peers: PeersConfiguration;
}

/** The credentials of a caller, and its rights. Each credential alone identifies it. */
export interface CallerConfiguration extends Grant {
  /** "sha256:" and the hash of a token in lower-case hexadecimal digits. */
  readonly tokenHashes?: readonly string[];
  /** Names in client certificates. */
  readonly certificateNames?: readonly string[];
}

/** The callers of a service. */
export interface AccessConfiguration {
  /** The rights of every caller, with or without credentials. Default: none. */
  readonly anonymous?: Grant;
  readonly callers: Readonly<Record<string, CallerConfiguration>>;
}

/** The configuration of a service, with every default filled in. */
export interface Configuration {
  /** Address that the HTTP, gRPC and admin ports listen on. Default: "127.0.0.1". */
  readonly host: string;
  /** Ports; 0 takes any free port. */
  readonly httpPort: number;
  readonly grpcPort: number;
  readonly adminPort: number;
  /** The port of the Redis protocol. Default: off. */
  readonly respPort?: number;
  /** The policy that CL.THROTTLE counts under. Default: the command is off. */
  readonly throttlePolicy?: string;
  /** Default: every caller may check and hold, and callers on the loopback are admins. */
  readonly access?: AccessConfiguration;
  /** The gates under /gate/, by name. */
  readonly gates?: ReadonlyMap<string, Gate>;
  /** Default: clear text. */
  readonly tls?: TlsConfiguration;
  /** "memory", or the URL of a Redis, such as redis://host:6379. */
  readonly store: string;
  /** Prefix of all keys in Redis. Services with the same prefix and policies share counts. Default: "tidegate". */
  readonly redisPrefix?: string;
  /** Number of replicas that must confirm each write, 1 to 16. Default: none. */
  readonly redisReplicas?: number;
  /** Certificates for a `rediss://` store. */
  readonly redisTls?: RedisTls;
  /** For policies that set none. Default: "local" with memory, "central" with Redis. */
  readonly coordination?: CoordinationName;
  /** Policies by name. Create their limits with the factories of the library, such as tokenBucket(). */
  readonly policies: Readonly<Record<string, PolicyOptions>>;
  /** The policy for requests that name none. Default: such requests are rejected. */
  readonly defaultPolicy?: string;
  /**
   * Number of nodes that share the store, 1 to 10,000. Used until the store reports the real number: if the store fails
   * before that, policies with `onStoreFailure: "local"` divide their limits by it. Default: 1.
   */
  readonly expectedNodes?: number;
  /** The region of this node. A policy with `regions` uses it to select this node's part of the limits. Default: "". */
  readonly region?: string;
  /** Set if, and only if, a policy has coordination "gossip". */
  readonly gossip?: GossipConfiguration;
  /** Default: the gRPC port does not serve the protocols of Envoy. */
  readonly envoy?: EnvoyConfiguration;
  /** Maximum size of the counts in memory, 1 MiB to 512 MiB. Default: 128 MiB. */
  readonly maxMemoryBytes?: number;
  /** The file in which this node keeps the changes made at run time. Without it, only Redis or the peers keep them. */
  readonly changesFile?: string;
  /** Absolute path of a Unix socket that serves the routes of the HTTP port, without TLS. */
  readonly socket?: string;
  /** The full URL to which spans are sent by OTLP/HTTP. Default: no tracing. */
  readonly tracingUrl?: string;
  readonly logLevel: LogLevel;
  /** How long a drain waits for calls in flight. Default: 10,000. */
  readonly drainTimeoutMs: number;
}
