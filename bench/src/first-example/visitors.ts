// Sends a proxy's requests to a server, over connections with one request in flight each. It uses plain sockets, so
// that it leaves the cores to the server and Redis. wrk would do too, but cannot run for less than a second.

import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { addressOf } from "./settings.ts";

function requestOf(visitor: number): string {
  return `GET / HTTP/1.1\r\nHost: shop.example\r\nX-Forwarded-For: ${addressOf(visitor)}\r\n\r\n`;
}

export class Visitors implements Disposable {
  readonly #sockets: readonly Socket[];
  readonly #nextVisitor: () => number;

  private constructor(sockets: readonly Socket[], nextVisitor: () => number) {
    this.#sockets = sockets;
    this.#nextVisitor = nextVisitor;
  }

  static async connect(
    port: number,
    connections: number,
    nextVisitor: () => number,
  ): Promise<Visitors> {
    const sockets = Array.from({ length: connections }, () =>
      connect({ port, host: "127.0.0.1", noDelay: true }).setEncoding("latin1"),
    );
    await Promise.all(sockets.map((socket) => once(socket, "connect")));
    return new Visitors(sockets, nextVisitor);
  }

  /** Keeps some connections busy for a time. Returns the number of requests. @throws unless all were allowed. */
  async send(connections: number, durationMs: number): Promise<number> {
    const endMs = performance.now() + durationMs;
    const busy = this.#sockets.slice(0, connections);
    const counts = await Promise.all(busy.map((socket) => this.#sendUntil(socket, endMs)));
    return counts.reduce((sum, requests) => sum + requests);
  }

  [Symbol.dispose](): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  #sendUntil(socket: Socket, endMs: number): Promise<number> {
    const { promise, resolve, reject } = Promise.withResolvers<number>();
    let answered = 0;
    const sendNext = () => socket.write(requestOf(this.#nextVisitor()), "latin1");
    // These short responses arrive in one piece.
    const onResponse = (response: string) => {
      answered += 1;
      if (!response.startsWith("HTTP/1.1 200")) reject(new Error(`the answer was ${response}`));
      else if (performance.now() < endMs) sendNext();
      else resolve(answered);
    };
    const onEnd = () => reject(new Error("the server closed a connection"));

    socket.on("data", onResponse).on("error", reject).on("end", onEnd);
    sendNext();
    return promise.finally(() => {
      socket.off("data", onResponse).off("error", reject).off("end", onEnd);
    });
  }
}
