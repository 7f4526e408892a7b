// Sends HTTP requests, over a socket or straight to a server's listener.

import { once } from "node:events";
import {
  IncomingMessage,
  type RequestListener,
  type RequestOptions,
  request,
  ServerResponse,
} from "node:http";
import type { Socket } from "node:net";
import { Duplex } from "node:stream";
import { text } from "node:stream/consumers";
import type { Call } from "../case.ts";

/** The status with which a handler fails, so that its request is refunded. */
export const FAILED = 500;
const DENIED = 429;

/** Where a request comes from. */
export interface Caller {
  /** The address of the connection. */
  readonly address: string;
  readonly headers: Readonly<Record<string, string>>;
}

export async function sendHttp(url: string, options: RequestOptions, body?: string) {
  const [response] = (await once(request(url, options).end(body), "response")) as [IncomingMessage];
  return { status: response.statusCode!, text: await text(response) };
}

/** Returns whether a request has reached a handler that answers with `expected`. @throws unless it was denied. */
export function hasPassed(status: number, expected: number): boolean {
  if (status !== expected && status !== DENIED) throw new Error(`a request got ${status}`);
  return status === expected;
}

/** Calls a listener with Node's own request and response, on a socket that drops its data. */
export function callListener(
  listener: RequestListener,
  callers: readonly Caller[],
  expected: number,
): Call {
  const idle: Socket[] = [];
  return (index) => {
    const { address, headers } = callers[index]!;
    const socket = Object.assign(idle.pop() ?? createNullSocket(), { remoteAddress: address });
    const req = Object.assign(new IncomingMessage(socket), {
      method: "GET",
      url: "/",
      httpVersionMajor: 1,
      httpVersionMinor: 1,
      complete: true,
      rawHeaders: Object.entries(headers).flat(),
      headers: { ...headers },
    });
    req.push(null);
    const res = new ServerResponse(req);
    res.assignSocket(socket);

    return new Promise<number>((resolve) => {
      // Node's server ends an exchange in the same steps.
      res.on("finish", () => {
        res.detachSocket(socket);
        process.nextTick(() => {
          res.destroyed = true;
          res.emit("close");
          idle.push(socket);
          resolve(res.statusCode);
        });
      });
      listener(req, res);
    }).then((status) => hasPassed(status, expected));
  };
}

function createNullSocket(): Socket {
  return new Duplex({
    decodeStrings: false,
    read() {},
    write: (_chunk, _encoding, done) => done(),
    writev: (_chunks, done) => done(),
  }) as Socket;
}
