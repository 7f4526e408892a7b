// How Tidegate's own connections log in: readLogin() validates the URL, the certificates and the password, and two
// *connectors* open sockets with them. These classes replace the connectors of ioredis, which lack two features:
// sending the server's name in the TLS handshake, and reading the password anew for each connection.

import { connect, isIP, type NetConnectOpts } from "node:net";
import { type ConnectionOptions, checkServerIdentity, connect as connectTls } from "node:tls";
import type * as Ioredis from "ioredis";
import { invalid } from "../../../options/problem.ts";
import { parseRedisUrl, type RedisUrl } from "../../../options/redis-url.ts";
import { type RedisTls, readTls } from "./redis-tls.ts";
import { RotatingPassword } from "./rotating-password.ts";

type Connector = new (options: unknown) => Ioredis.AbstractConnector;

/** Everything that is needed to connect and to log in. */
export interface Login {
  readonly address: RedisUrl;
  /** Used if the URL asks for TLS. */
  readonly tls: ConnectionOptions;
  readonly password: RotatingPassword | undefined;
}

export interface LoginOptions {
  readonly tls?: RedisTls | undefined;
  readonly password?: (() => string | Promise<string>) | undefined;
}

/**
 * Validates the URL and the options of a connection.
 * @throws TidegateError INVALID_OPTION; its message never shows a password.
 */
export function readLogin(url: string, { tls, password }: LoginOptions): Login {
  const address = parseRedisUrl(url);

  if (password !== undefined && typeof password !== "function") {
    const remedy = "put a fixed password into the url";
    throw invalid({ path: ["password"], expected: "a function that returns the password", remedy });
  }
  if (password !== undefined && address.password) {
    throw invalid({ path: ["password"], expected: "left out if the url has a password" });
  }

  return {
    address,
    tls: readTls(tls, address),
    password: password && new RotatingPassword(password),
  };
}

/**
 * Adds the name of a server to the options of TLS (SNI: RFC 6066, section 3). An IP address is no such name, so a node
 * that a Cluster or a Sentinel announces by its address gets the name of the URL. Its certificate may have either.
 */
export function tlsFor(host: string, { address, tls }: Login): ConnectionOptions {
  const candidates = [host, ...address.nodes.map((node) => node.host)];
  const servername = candidates.find((name) => !isIP(name));
  if (tls.servername !== undefined || servername === undefined) return tls;

  return {
    ...tls,
    servername,
    // The certificate passes if it is valid for the host, or else for the name of the URL.
    checkServerIdentity(name, certificate) {
      const hostError = checkServerIdentity(host, certificate);
      return hostError === undefined ? undefined : checkServerIdentity(name, certificate);
    },
  };
}

/** Returns the option `Connector` of ioredis for a server, or for the nodes of a Cluster. */
export function serverConnector({ AbstractConnector }: typeof Ioredis, login: Login): Connector {
  return class extends AbstractConnector {
    readonly #options: Ioredis.RedisOptions;

    constructor(options: unknown) {
      super((options as Ioredis.RedisOptions).disconnectTimeout!);
      this.#options = options as Ioredis.RedisOptions;
    }

    async connect() {
      this.connecting = true;
      await login.password?.refresh();
      // ioredis clears the flag if the client is disconnected meanwhile.
      if (!this.connecting) throw new Error("Connection is closed.");

      const { path, host, port, family } = this.#options;
      const target = (path ? { path } : { host, port, family }) as NetConnectOpts;
      this.stream = login.address.tls
        ? connectTls({ ...target, ...tlsFor(host!, login) })
        : connect(target);

      // ioredis reads `firstError` if the socket fails before it has added its own listener.
      return this.stream.once("error", (error) => {
        this.firstError = error;
      });
    }
  };
}

/** The members of ioredis' SentinelConnector that are replaced below. Its types call some of them private. */
declare class SentinelConnectorInternals extends Ioredis.AbstractConnector {
  constructor(options: unknown);
  readonly options: { tls?: ConnectionOptions };
  connect: Ioredis.AbstractConnector["connect"];
  connectToSentinel(sentinel: { host: string }, options?: object): unknown;
  resolveMaster(sentinel: unknown): Promise<{ host: string } | null>;
}

/** Returns the option `Connector` of ioredis for a primary behind Sentinels. */
export function sentinelConnector({ SentinelConnector }: typeof Ioredis, login: Login): Connector {
  return class extends (SentinelConnector as unknown as typeof SentinelConnectorInternals) {
    override connectToSentinel(sentinel: { host: string }, options?: object) {
      const tls = login.address.tls ? tlsFor(sentinel.host, login) : undefined;
      return super.connectToSentinel(sentinel, { ...options, tls });
    }

    // This step is replaced instead of resolve(), whose result has changed its form in ioredis 6.2.
    override async resolveMaster(sentinel: unknown) {
      const [primary] = await Promise.all([
        super.resolveMaster(sentinel),
        login.password?.refresh(),
      ]);
      if (primary && login.address.tls) this.options.tls = tlsFor(primary.host, login);
      return primary;
    }
  };
}
