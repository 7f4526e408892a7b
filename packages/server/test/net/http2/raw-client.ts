// A server with some test methods, and a client that sends any bytes and records the frames that come back.

import { once } from "node:events";
import { connect, type Socket } from "node:net";
import type { Scope } from "tidegate-test-support/suite-scope";
import { systemTimers } from "../../../../control/src/base/timers.ts";
import { ConnectionBudget } from "../../../src/net/connection-budget.ts";
import { FLAG, FRAME, HEAD_BYTES, PREFACE } from "../../../src/net/http2/frames.ts";
import { literal } from "../../../src/net/http2/hpack.ts";
import { type Http2ServerOptions, startHttp2Server } from "../../../src/net/http2/http2-server.ts";
import type { Method } from "../../../src/net/http2/method.ts";
import type { TcpServer } from "../../../src/net/tcp-server.ts";

const NOTHING = Buffer.alloc(0);

export interface TestServer extends TcpServer {
  readonly port: number;
  /** Calls that /test/Hang has not answered. */
  readonly hanging: (() => void)[];
  /** Messages that a handler has received. */
  received: number;
  /** Answers of /test/Stream that the client has confirmed. */
  confirmed: number;
  readonly errors: unknown[];
}

/** /test/Echo returns its message, /test/Big 100 KB, /test/Hang nothing until told, /test/Stream each message. */
export async function startTestServer(
  context: Scope,
  options: Partial<Http2ServerOptions> = {},
): Promise<TestServer> {
  const hanging: (() => void)[] = [];
  const errors: unknown[] = [];
  const done = Buffer.from("done");
  const big = Buffer.alloc(100_000, "x");
  const state = { hanging, errors, received: 0, confirmed: 0 };
  const unary = (answer: (message: Buffer) => Buffer): Method => ({
    kind: "unary",
    handle(message, call) {
      state.received += 1;
      call.reply(answer(message));
    },
  });
  const methods = new Map<string, Method>([
    ["/test/Echo", unary((message) => message)],
    ["/test/Big", unary(() => big)],
    ["/test/Hang", { kind: "unary", handle: (_, call) => hanging.push(() => call.reply(done)) }],
    [
      "/test/Throw",
      {
        kind: "unary",
        handle() {
          throw new Error("a defect");
        },
      },
    ],
    [
      "/test/Stream",
      {
        kind: "stream",
        open: (call) => ({
          message(bytes) {
            call.send(Buffer.from(bytes));
            call.confirm(() => {
              state.confirmed += 1;
            });
          },
          ended: () => call.end(),
        }),
      },
    ],
  ]);
  const budget = new ConnectionBudget(options.timers ?? systemTimers);
  context.onTestFinished(budget.stop);
  const server = await startHttp2Server(
    {
      budget,
      access: { needsNoToken: () => true },
      authenticate: () => undefined,
      methods,
      timers: systemTimers,
      unexpected: (error) => errors.push(error),
      ...options,
    },
    { name: "a test", setting: "port", host: "127.0.0.1", port: 0 },
  );
  context.onTestFinished(() => server.drain(0));
  return Object.assign(state, server, server.address);
}

export interface Frame {
  readonly type: number;
  readonly flags: number;
  readonly id: number;
  readonly payload: Buffer;
}

export interface RawClient {
  readonly socket: Socket;
  readonly frames: Frame[];
  readonly isClosed: boolean;
  /** Sends a request with one message. */
  call(id: number, path: string, message?: Buffer, ...more: Buffer[]): void;
}

/** Connects and sends the preface, with these settings as [number, value]. */
export async function connectRaw(
  context: Scope,
  port: number,
  settings: readonly (readonly [number, number])[] = [],
): Promise<RawClient> {
  const socket = connect(port, "127.0.0.1");
  context.onTestFinished(() => {
    socket.destroy();
  });
  const frames: Frame[] = [];
  const client = {
    socket,
    frames,
    isClosed: false,
    call(id: number, path: string, message = Buffer.from("hi"), ...more: Buffer[]) {
      socket.write(Buffer.concat([head(id, path, ...more), data(id, message)]));
    },
  };
  let rest = Buffer.alloc(0);
  socket.on("data", (chunk) => {
    rest = Buffer.concat([rest, chunk]);
    while (rest.length >= HEAD_BYTES && rest.length >= HEAD_BYTES + rest.readUIntBE(0, 3)) {
      const end = HEAD_BYTES + rest.readUIntBE(0, 3);
      const payload = rest.subarray(HEAD_BYTES, end);
      frames.push({ type: rest[3]!, flags: rest[4]!, id: rest.readUInt32BE(5), payload });
      rest = rest.subarray(end);
    }
  });
  socket.on("error", () => undefined);
  socket.on("close", () => {
    client.isClosed = true;
  });
  await once(socket, "connect");
  const payload = Buffer.alloc(settings.length * 6);
  settings.forEach(([name, value], index) => {
    payload.writeUInt16BE(name, index * 6);
    payload.writeUInt32BE(value, index * 6 + 2);
  });
  socket.write(Buffer.concat([PREFACE, frame(FRAME.settings, 0, 0, payload)]));
  return client;
}

export function frame(type: number, flags: number, id: number, payload: Buffer = NOTHING): Buffer {
  const bytes = Buffer.alloc(HEAD_BYTES);
  bytes.writeUIntBE(payload.length, 0, 3);
  bytes.writeUInt8(type, 3);
  bytes.writeUInt8(flags, 4);
  bytes.writeUInt32BE(id, 5);
  return Buffer.concat([bytes, payload]);
}

/** The HEADERS frame of a gRPC request, with more encoded fields at its end. */
export function head(id: number, path: string, ...more: readonly Buffer[]): Buffer {
  // 0x83 is ":method POST", and 0x86 ":scheme http".
  const fields = [literal(":path", path), literal("content-type", "application/grpc"), ...more];
  const block = Buffer.concat([Buffer.from([0x83, 0x86]), ...fields]);
  return frame(FRAME.headers, FLAG.endHeaders, id, block);
}

/** A DATA frame that ends the stream, with one message. */
export function data(id: number, message: Buffer, compressed = 0): Buffer {
  return frame(FRAME.data, FLAG.endStream, id, prefixedWith(compressed, message));
}

export function prefixedWith(compressed: number, message: Buffer): Buffer {
  const prefix = Buffer.alloc(5, compressed);
  prefix.writeUInt32BE(message.length, 1);
  return Buffer.concat([prefix, message]);
}

/** The messages and the trailers of a response, as text. */
export function answerOf({ frames }: RawClient, id: number) {
  const own = frames.filter((each) => each.id === id);
  const body = Buffer.concat(own.filter(({ type }) => type === FRAME.data).map((f) => f.payload));
  const last = own.findLast(({ type }) => type === FRAME.headers);
  const isEnded = last !== undefined && (last.flags & FLAG.endStream) !== 0;
  const status = /grpc-status.(\d+)/s.exec(last?.payload.toString("latin1") ?? "")?.[1];
  const reset = own.find(({ type }) => type === FRAME.reset)?.payload.readUInt32BE(0);
  return { body: body.subarray(5), status: isEnded ? Number(status) : undefined, reset };
}

/** The error code of GOAWAY. */
export function goAwayCode({ frames }: RawClient): number | undefined {
  return frames.findLast(({ type }) => type === FRAME.goAway)?.payload.readUInt32BE(4);
}
