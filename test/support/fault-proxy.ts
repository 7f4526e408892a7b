// A TCP proxy on the loopback, in front of a server. It simulates network faults that can change at run time. It loses,
// delays or forwards each received piece as a whole, and never changes it.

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
  const proxy = new FaultyLine(options);
  await proxy.listen();
  return proxy;
}

class FaultyLine implements FaultProxy {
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

  loses(percent: number): boolean {
    return this.#random.below(100) < percent;
  }

  #accept(socket: Socket): void {
    this.accepted += 1;
    const link = new Link(this, socket, this.#target, () => this.#links.delete(link));
    this.#links.add(link);
  }
}

/** Follows the delayed replies of a server that has closed the connection. */
const END = Buffer.alloc(0);

class Link {
  readonly #proxy: FaultyLine;
  readonly #ends: readonly Socket[];
  readonly #ended: () => void;
  /** True if a piece was lost, or the connection was accepted to be ignored. */
  #silent: boolean;
  #over = false;

  constructor(proxy: FaultyLine, near: Socket, target: number, ended: () => void) {
    this.#proxy = proxy;
    this.#ended = ended;
    this.#silent = proxy.weather.kind === "mute";
    const far = this.#silent ? undefined : connect(target, "127.0.0.1");
    this.#ends = far === undefined ? [near] : [near, far];
    for (const end of this.#ends) {
      end.setNoDelay(true);
      // A "close" event follows each error.
      end.on("error", () => {});
    }
    const lateReplies: Buffer[] = [];
    near.on("data", this.#carryTo(far, false, [])).on("close", () => this.end());
    far?.on("data", this.#carryTo(near, true, lateReplies)).on("close", () => {
      // As in TCP, the end does not overtake the last reply, which may give the reason for it.
      if (lateReplies.length === 0) this.end();
      else lateReplies.push(END);
    });
  }

  end(): void {
    if (this.#over) return;
    this.#over = true;
    for (const end of this.#ends) end.destroy();
    this.#ended();
  }

  /** Returns a function that forwards the pieces of one direction, in order. */
  #carryTo(target: Socket | undefined, isReply: boolean, late: Buffer[]): (piece: Buffer) => void {
    return (piece) => {
      const { weather, timer, heard } = this.#proxy;
      if (!isReply) heard?.(piece);
      if (target === undefined || this.#loses(weather)) return;
      if (weather.kind === "cut" && isReply) {
        target.write(piece.subarray(0, Math.ceil(piece.length / 2)), () => this.end());
        this.#silent = true;
      } else if (weather.kind === "delay" || late.length > 0) {
        late.push(piece);
        timer.after(weather.kind === "delay" ? weather.ms : 0, () => {
          const first = late.shift();
          if (first !== undefined && !this.#over) target.write(first);
          if (late[0] === END) target.end(() => this.end());
        });
      } else target.write(piece);
    };
  }

  #loses(weather: Weather): boolean {
    if (weather.kind === "drop" && this.#proxy.loses(weather.percent)) this.#silent = true;
    return this.#silent;
  }
}
