// The fast path in front of node:http. It answers plain requests one at a time, with the routes that node:http has too.
// At anything else, it hands the connection to node:http for good, with all input that it has not answered. Its gain is
// in docs/design/protocols.md.

import type { Socket } from "node:net";
import { httpDate, type Timers } from "tidegate-control/base";
import { type Account, ARRIVAL_MS, CALL_WORK } from "../account.ts";
import { buildHeaderFields, type HttpAnswer } from "./answer.ts";
import { type HttpTenant, http, REQUEST_BYTES } from "./http-connection.ts";
import { readPlainRequest } from "./plain-request.ts";
import type { Router } from "./router.ts";

export interface FastPathOptions extends Pick<Router, "answer"> {
  readonly readiness: { readonly draining: boolean };
  readonly timers: Pick<Timers, "afterTick">;
}

export const KEEP_ALIVE_MS = 72_000;
const KEEP_ALIVE = `Connection: keep-alive\r\nKeep-Alive: timeout=${KEEP_ALIVE_MS / 1_000}\r\n`;
/** Memory of a request in flight, for each of its bytes: the input, its text, and the objects of its fields. */
const BYTES_PER_BYTE = 4;

const corked: Socket[] = [];

/** Reads from all connections before it writes to any. Clients then wake up less often, which saves a fifth. */
function corkForTick(socket: Socket, timers: FastPathOptions["timers"]): void {
  socket.cork();
  if (corked.push(socket) > 1) return;
  timers.afterTick(() => {
    for (const pending of corked.splice(0)) pending.uncork();
  });
}

export class FastPath implements HttpTenant {
  readonly #account: Account;
  readonly #options: FastPathOptions;
  readonly #toHttp: () => void;
  /** The start of the next request. A new connection has begun its first one. */
  #start: Buffer | undefined = Buffer.alloc(0);
  /** Whether that request had begun a second ago. */
  #isLate = false;
  /** Memory of the request that waits for its answer; 0 if there is none. */
  #pendingBytes = 0;
  readonly #listeners = Object.entries({
    data: (chunk: Buffer) => this.#read(chunk),
    end: () => this.#end(),
    error: () => this.#account.socket.destroy(),
  });

  constructor(account: Account, options: FastPathOptions, toHttp: () => void) {
    this.#account = account;
    this.#options = options;
    this.#toHttp = toHttp;
    account.tenant = this;
    for (const [event, listener] of this.#listeners) account.socket.on(event, listener);
  }

  get heldBytes(): number {
    return this.#pendingBytes + (this.#start?.buffer.byteLength ?? 0);
  }

  get isAnswering(): boolean {
    return this.#pendingBytes > 0 || this.#account.socket.writableLength > 0;
  }

  /** A slow request gets the timeouts of node:http. The others are equal to its own, with its margin of a second. */
  checkIdle(idleMs: number): void {
    if (this.#isLate) this.#handOver();
    else if (this.#start !== undefined) this.#isLate = true;
    else if (idleMs > (this.isAnswering ? 2 * ARRIVAL_MS : KEEP_ALIVE_MS + 1_000))
      this.#account.socket.destroy();
  }

  #read(chunk: Buffer): void {
    const account = this.#account;
    account.screen(chunk);
    // The client pipelines. node:http gets this input after the answer.
    if (this.#pendingBytes > 0) account.socket.pause().unshift(chunk);
    else if (account.socket.writable)
      this.#serve(this.#start?.length ? Buffer.concat([this.#start, chunk]) : chunk);
    // After a handover, node:http has counted the chunk.
    if (account.tenant === this) account.received(chunk.length);
  }

  #serve(bytes: Buffer): void {
    const account = this.#account;
    // node:http stops reading from a client that does not read, and ends old connections and those of strangers.
    const mayStay = !account.socket.writableNeedDrain && !account.mustLeave && !account.isOld;
    const request = mayStay ? readPlainRequest(bytes, account.socket) : undefined;
    const answer = typeof request === "object" ? this.#options.answer(request) : undefined;
    if (answer === undefined) {
      this.#start = bytes;
      if (request !== "incomplete") this.#handOver();
      return;
    }
    this.#start = undefined;
    this.#isLate = false;
    if (answer instanceof Promise) {
      this.#pendingBytes = REQUEST_BYTES + BYTES_PER_BYTE * bytes.length;
      answer.then((late) => {
        this.#pendingBytes = 0;
        this.#send(late);
        // The idle time begins now.
        account.received(0);
        if (account.socket.isPaused()) this.#handOver();
      });
    } else this.#send(answer);
    account.spend(CALL_WORK);
  }

  /** Writes the same bytes as node:http. */
  #send({ status, body, headers }: HttpAnswer): void {
    const { socket } = this.#account;
    if (!socket.writable) return;
    const { draining } = this.#options.readiness;
    const fields = buildHeaderFields(body, headers, draining);
    let head = `HTTP/1.1 ${status} ${http.STATUS_CODES[status] ?? "unknown"}\r\n`;
    for (const name in fields) head += `${name}: ${fields[name]}\r\n`;
    corkForTick(socket, this.#options.timers);
    socket.write(`${head}Date: ${httpDate()}\r\n${draining ? "" : KEEP_ALIVE}\r\n${body}`);
    if (draining) socket.destroySoon();
  }

  #handOver(): void {
    const { socket } = this.#account;
    if (!socket.writable) return;
    for (const [event, listener] of this.#listeners) socket.off(event, listener);
    this.#toHttp();
    socket.resume();
    if (this.#start?.length) socket.emit("data", this.#start);
  }

  #end(): void {
    const { socket } = this.#account;
    if (this.#start?.length) this.#handOver();
    if (this.#account.tenant === this) socket.end();
    // node:http answers a request that was cut off, but it has missed this event.
    else this.#options.timers.afterTick(() => socket.emit("end"));
  }
}
