// The lane in front of node:http. It answers plain requests one at a time, with the routes that node:http has too. At
// anything else, it hands the connection to node:http for good, with all input that it has not answered.
// See docs/decisions/0054-a-lane-in-front-of-node-http.md for its gain.

import type { Server } from "node:http";
import type { NowOrLater } from "../../base/now-or-later.ts";
import type { Timers } from "../../base/timers.ts";
import { type Account, CALL_WORK } from "../account.ts";
import { fieldsOf, type HttpAnswer } from "./answer.ts";
import { type HttpTenant, http, REQUEST_BYTES } from "./http-connection.ts";
import { type PlainRequest, readPlainRequest } from "./plain-request.ts";

export interface LaneOptions {
  /** Returns undefined, and does nothing, if the request is not for the lane. Never throws or rejects. */
  readonly answer: (request: PlainRequest) => NowOrLater<HttpAnswer> | undefined;
  readonly readiness: { readonly draining: boolean };
  readonly timers: Pick<Timers, "after" | "afterTurn">;
}

/** The wait for the first request, and for the rest of a request. Then the timeouts of node:http begin. */
const WAIT_MS = 500;
/** As in node:http, an idle connection stays this much longer than announced. */
const KEEP_ALIVE_MARGIN_MS = 1_000;
/** Memory of a request in flight, for each of its bytes: the input, its text, and the objects of its fields. */
const BYTES_PER_BYTE = 4;

export class Lane implements HttpTenant {
  readonly #account: Account;
  readonly #server: Server;
  readonly #options: LaneOptions;
  readonly #toHttp: () => void;
  /** The start of a request. */
  #start: Buffer | undefined;
  /** Memory of the request that waits for its answer; 0 if there is none. */
  #pendingBytes = 0;
  #cancelWait: (() => void) | undefined;
  #isIdle = false;

  /** @param toHttp gives the socket to node:http. */
  constructor(account: Account, server: Server, options: LaneOptions, toHttp: () => void) {
    this.#account = account;
    this.#server = server;
    this.#options = options;
    this.#toHttp = toHttp;
    account.tenant = this;
    account.socket.setTimeout(server.timeout);
    for (const [event, listener] of this.#listeners) account.socket.on(event, listener);
    this.#wait();
  }

  get heldBytes(): number {
    return this.#pendingBytes + (this.#start?.buffer.byteLength ?? 0);
  }

  get isAnswering(): boolean {
    return this.#pendingBytes > 0 || this.#account.socket.writableLength > 0;
  }

  readonly #uncork = () => this.#account.socket.uncork();
  readonly #listeners = Object.entries({
    data: (chunk: Buffer) => this.#read(chunk),
    end: () => this.#end(),
    timeout: () => this.#timeOut(),
    error: () => this.#account.socket.destroy(),
    close: () => this.#stopWaiting(),
  });

  #read(chunk: Buffer): void {
    const account = this.#account;
    const { socket } = account;
    account.screen(chunk);
    if (this.#isIdle) socket.setTimeout(this.#server.timeout);
    this.#isIdle = false;
    // The client pipelines. node:http gets this input after the answer.
    if (this.#pendingBytes > 0) socket.pause().unshift(chunk);
    else if (socket.writable)
      this.#serve(this.#start ? Buffer.concat([this.#start, chunk]) : chunk);
    // After a handover, node:http has counted the chunk.
    if (account.tenant === this) account.received(chunk.length);
  }

  #serve(bytes: Buffer): void {
    const account = this.#account;
    const { socket } = account;
    // node:http stops reading from a client that does not read.
    const request = socket.writableNeedDrain ? undefined : readPlainRequest(bytes, socket);
    // It also ends the connection of a stranger.
    const isPlain = typeof request === "object" && !account.mustLeave;
    const answer = isPlain ? this.#options.answer(request) : undefined;
    if (answer === undefined) {
      this.#start = bytes;
      if (request === "incomplete") this.#wait();
      else this.#handOver();
      return;
    }
    this.#start = undefined;
    this.#stopWaiting();
    if (answer instanceof Promise) this.#sendLater(answer, bytes.length);
    else this.#send(answer);
    account.spend(CALL_WORK);
  }

  #sendLater(answer: Promise<HttpAnswer>, requestBytes: number): void {
    this.#pendingBytes = REQUEST_BYTES + BYTES_PER_BYTE * requestBytes;
    answer.then((late) => {
      this.#pendingBytes = 0;
      this.#send(late);
      this.#account.update();
      if (this.#account.socket.isPaused()) this.#handOver();
    });
  }

  /** Writes the same bytes as node:http. */
  #send(answer: HttpAnswer): void {
    const { socket } = this.#account;
    if (!socket.writable) return;
    const { status, body } = answer;
    const { draining } = this.#options.readiness;
    const fields = fieldsOf(answer, draining);
    let head = `HTTP/1.1 ${status} ${http.STATUS_CODES[status] ?? "unknown"}\r\n`;
    for (const name in fields) head += `${name}: ${fields[name]}\r\n`;
    const seconds = Math.floor(this.#server.keepAliveTimeout / 1_000);
    const keepAlive = draining
      ? ""
      : `Connection: keep-alive\r\nKeep-Alive: timeout=${seconds}\r\n`;
    // Read from all connections before writing to any. Clients then wake up less often, which saves a fifth of the time.
    socket.cork();
    this.#options.timers.afterTurn(this.#uncork);
    socket.write(`${head}Date: ${currentDate()}\r\n${keepAlive}\r\n${body}`);
    if (draining) socket.destroySoon();
  }

  #wait(): void {
    this.#cancelWait ??= this.#options.timers.after(WAIT_MS, () => this.#handOver());
  }

  #stopWaiting(): void {
    this.#cancelWait?.();
    this.#cancelWait = undefined;
  }

  #handOver(): void {
    const { socket } = this.#account;
    this.#stopWaiting();
    if (!socket.writable) return;
    for (const [event, listener] of this.#listeners) socket.off(event, listener);
    this.#toHttp();
    socket.resume();
    if (this.#start !== undefined) socket.emit("data", this.#start);
  }

  #end(): void {
    const { socket } = this.#account;
    if (this.#start !== undefined) this.#handOver();
    if (this.#account.tenant === this) socket.end();
    // node:http answers a request that was cut off, but it has missed this event.
    else this.#options.timers.afterTurn(() => socket.emit("end"));
  }

  /** An idle connection gets more time. The timer is not set for each answer, because that would be slower. */
  #timeOut(): void {
    const { socket } = this.#account;
    const { timeout, keepAliveTimeout } = this.#server;
    if (this.#isIdle || this.isAnswering) socket.destroy();
    else socket.setTimeout(keepAliveTimeout + KEEP_ALIVE_MARGIN_MS - timeout);
    this.#isIdle = true;
  }
}

let date = { second: 0, text: "" };

function currentDate(): string {
  const second = Math.floor(Date.now() / 1_000);
  if (second !== date.second) date = { second, text: new Date(1_000 * second).toUTCString() };
  return date.text;
}
