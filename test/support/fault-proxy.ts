// A TCP proxy on the loopback, in front of a server. It simulates network faults, its "weather", which can change at
// run time. It works on pieces, the chunks of data that a socket delivers, and never alters their bytes.

import { once } from "node:events";
import { connect, createServer, type Server, type Socket } from "node:net";
import type { Timer } from "../../packages/tidegate/src/ports/timer.ts";
import { systemTimer } from "../../packages/tidegate/src/runtime/system.ts";
import { createSeededRandom } from "./seeded-random.ts";

/** State of the network. */
export type Weather =
  /** Forwards everything. */
  | { readonly kind: "pass" }
  /** Forwards each piece after a delay, in both directions. */
  | { readonly kind: "delay"; readonly ms: number }
  /**
   * Loses `percent` of the pieces, in both directions. A connection that lost one stays silent for good, also after the
   * weather changes, since its byte stream has a gap.
   */
  | { readonly kind: "drop"; readonly percent: number }
  /**
   * Forwards half of the next reply and closes the connection. Does the same to the first reply of each new connection.
   */
  | { readonly kind: "cut" }
  /** Closes all connections, accepts new ones, and never responds to them. */
  | { readonly kind: "mute" }
  /** Closes all connections, and does not listen. */
  | { readonly kind: "refuse" };

export interface FaultProxy {
  readonly port: number;
  readonly isListening: boolean;
  /** Connections accepted since the start. */
  readonly accepted: number;
  /** Connections that are open. */
  readonly connections: number;
  /** Changes the weather, also for existing connections. Resolves when the proxy listens, or has stopped listening. */
  turn(weather: Weather): Promise<void>;
  /** Forwards new connections to another port of the loopback, like a host name when DNS changes. */
  leadTo(port: number): void;
  /** Closes all connections. */
  disconnect(): void;
  stop(): Promise<void>;
}

export interface FaultProxyOptions {
  /** Port of the server behind the proxy. */
  readonly target: number;
  /** Default: the system timer. */
  readonly timer?: Timer;
  /** Seed for the choice of lost pieces. */
  readonly seed?: number;
  /** Called with each piece that a client sends, even if it is lost. */
  readonly heard?: (piece: Buffer) => void;
}

/** Starts a proxy on a free port. It forwards everything at first. */
export async function startFaultProxy(options: FaultProxyOptions): Promise<FaultProxy> {
  const proxy = new TcpFaultProxy(options);
  await proxy.listen();
  return proxy;
}

class TcpFaultProxy implements FaultProxy {
  port = 0;
  accepted = 0;
  weather: Weather = { kind: "pass" };
  readonly timer: Timer;
  readonly heard: ((piece: Buffer) => void) | undefined;
  readonly #random;
  readonly #links = new Set<Link>();
  #target: number;
  #server: Server | undefined;

  constructor({ target, timer = systemTimer, seed = 1, heard }: FaultProxyOptions) {
    this.#target = target;
    this.timer = timer;
    this.heard = heard;
    this.#random = createSeededRandom(seed);
  }

  get isListening(): boolean {
    return this.#server !== undefined;
  }

  get connections(): number {
    return this.#links.size;
  }

  async listen(): Promise<void> {
    const server = createServer((socket) => this.#accept(socket));
    server.listen(this.port, "127.0.0.1");
    await once(server, "listening");

    const address = server.address();
    if (address === null || typeof address === "string") throw new Error("no port");
    this.port = address.port;
    this.#server = server;
  }

  async turn(weather: Weather): Promise<void> {
    this.weather = weather;
    if (weather.kind === "refuse") await this.stop();
    else if (this.#server === undefined) await this.listen();
    if (weather.kind === "mute") this.disconnect();
  }

  leadTo(port: number): void {
    this.#target = port;
  }

  disconnect(): void {
    for (const link of this.#links) link.end();
  }

  async stop(): Promise<void> {
    const server = this.#server;
    if (server === undefined) return;

    this.#server = undefined;
    const closed = once(server, "close");
    server.close();
    this.disconnect();
    await closed;
  }

  /** Draws whether to lose a piece. */
  loses(percent: number): boolean {
    return this.#random.below(100) < percent;
  }

  #accept(socket: Socket): void {
    this.accepted += 1;
    const link = new Link(this, socket, this.#target, () => this.#links.delete(link));
    this.#links.add(link);
  }
}

/** One direction of a link. */
interface Direction {
  /** A mute proxy does not connect to the server. */
  readonly to: Socket | undefined;
  readonly isReply: boolean;
  /** The pieces that wait for a timer, the oldest first. */
  readonly delayed: Buffer[];
}

/** Follows the delayed replies of a server that has closed the connection. */
const END = Buffer.alloc(0);

/** The connection of one client, and the proxy's own connection to the server for it. */
class Link {
  readonly #proxy: TcpFaultProxy;
  readonly #sockets: readonly Socket[];
  readonly #onEnd: () => void;
  /** True if a piece was lost, or the connection was accepted to be ignored. */
  #isSilent: boolean;
  #hasEnded = false;

  constructor(proxy: TcpFaultProxy, client: Socket, target: number, onEnd: () => void) {
    this.#proxy = proxy;
    this.#onEnd = onEnd;
    this.#isSilent = proxy.weather.kind === "mute";

    const server = this.#isSilent ? undefined : connect(target, "127.0.0.1");
    this.#sockets = server === undefined ? [client] : [client, server];
    for (const socket of this.#sockets) {
      socket.setNoDelay(true);
      // A "close" event follows each error.
      socket.on("error", () => {});
    }

    const requests: Direction = { to: server, isReply: false, delayed: [] };
    client.on("data", (piece: Buffer) => this.#forward(piece, requests));
    client.on("close", () => this.end());

    const replies: Direction = { to: client, isReply: true, delayed: [] };
    server?.on("data", (piece: Buffer) => this.#forward(piece, replies));
    server?.on("close", () => {
      // As in TCP, the end does not overtake the last reply, which may give the reason for it.
      if (replies.delayed.length === 0) this.end();
      else replies.delayed.push(END);
    });
  }

  end(): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    for (const socket of this.#sockets) socket.destroy();
    this.#onEnd();
  }

  #forward(piece: Buffer, { to, isReply, delayed }: Direction): void {
    const { weather, heard } = this.#proxy;
    if (!isReply) heard?.(piece);
    if (to === undefined) return;

    if (weather.kind === "drop" && this.#proxy.loses(weather.percent)) this.#isSilent = true;
    if (this.#isSilent) return;

    if (weather.kind === "cut" && isReply) {
      to.write(piece.subarray(0, Math.ceil(piece.length / 2)), () => this.end());
      this.#isSilent = true;
    } else if (weather.kind === "delay" || delayed.length > 0) {
      this.#sendLater(piece, to, delayed);
    } else {
      to.write(piece);
    }
  }

  /** Each timer sends the oldest piece instead of its own, so the order stays when the delay changes. */
  #sendLater(piece: Buffer, to: Socket, delayed: Buffer[]): void {
    const { weather, timer } = this.#proxy;
    delayed.push(piece);
    timer.after(weather.kind === "delay" ? weather.ms : 0, () => {
      const oldest = delayed.shift();
      if (oldest !== undefined && !this.#hasEnded) to.write(oldest);
      if (delayed[0] === END) to.end(() => this.end());
    });
  }
}
