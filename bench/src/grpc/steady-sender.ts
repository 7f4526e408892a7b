// Sends one kind of gRPC call at a steady rate over one connection, and times each from its write to its trailers. It
// writes ready-made HTTP/2 frames, so that it leaves the cores to the service, and adds little delay of its own.

import { once } from "node:events";
import { connect } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { framed } from "./messages.ts";

const PREFACE = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const FRAME_HEAD_BYTES = 9;
const TYPE = { data: 0, headers: 1, reset: 3, settings: 4, ping: 6, goAway: 7, windowUpdate: 8 };
const FLAG = { endStream: 1, ack: 1, endHeaders: 4 };
/** A flow-control window of 1 GiB, which no load uses up. */
const WINDOW_INCREMENT = Buffer.from([0x40, 0, 0, 0]);

/** Bytes of HPACK (RFC 7541): two entries of its static table, and the forms of a field. */
const HPACK = { post: 0x83, http: 0x86, indexed: 0x80, newEntry: 0x40, firstDynamicIndex: 62 };

export interface SteadyLoad {
  readonly port: number;
  readonly path: string;
  /** The calls go through these messages in turn. */
  readonly messages: readonly Buffer[];
  readonly calls: number;
  readonly perSecond: number;
  /** If so many calls are unanswered, the next ones wait, and the rate drops. */
  readonly maxInFlight: number;
}

/** Returns the milliseconds of each call. It does not read the answers, so ask the server for errors. */
export async function sendSteadily(load: SteadyLoad): Promise<Float64Array> {
  const { calls, perSecond, maxInFlight } = load;
  const encodeCall = createCallEncoder(load);
  const socket = connect({ port: load.port, host: "127.0.0.1", noDelay: true });
  await once(socket, "connect");
  socket.write(PREFACE);
  socket.write(encodeFrame(TYPE.settings, 0, 0));
  socket.write(encodeFrame(TYPE.windowUpdate, 0, 0, WINDOW_INCREMENT));

  const sentAtMs = new Float64Array(calls);
  const latenciesMs = new Float64Array(calls);
  let answered = 0;
  const onFrame = (type: number, flags: number, stream: number, payload: Buffer) => {
    if (type === TYPE.headers && flags & FLAG.endStream) {
      latenciesMs[answered] = performance.now() - sentAtMs[stream >> 1]!;
      answered += 1;
    } else if (type === TYPE.settings && !(flags & FLAG.ack)) {
      socket.write(encodeFrame(type, FLAG.ack, 0));
    } else if (type === TYPE.ping && !(flags & FLAG.ack)) {
      socket.write(encodeFrame(type, FLAG.ack, 0, payload));
    } else if (type === TYPE.goAway || (type === TYPE.reset && payload.readUInt32BE() !== 0)) {
      socket.destroy(new Error("the server refused a call"));
    }
  };
  // The loop below reports an error.
  socket.on("data", createFrameReader(onFrame)).on("error", () => {});

  const startMs = performance.now();
  let sent = 0;
  while (answered < calls) {
    if (socket.destroyed) throw socket.errored ?? new Error("the server closed the connection");
    const nowMs = performance.now();
    const due = Math.min(calls, answered + maxInFlight, ((nowMs - startMs) * perSecond) / 1_000);
    for (; sent < due; sent += 1) {
      sentAtMs[sent] = performance.now();
      socket.write(encodeCall(sent));
    }
    await sleep(1);
  }
  socket.destroy();
  return latenciesMs;
}

/** Returns a function that encodes the call with an index. As in any client, only the first spells its headers out. */
function createCallEncoder({ path, messages }: SteadyLoad): (index: number) => Buffer {
  const fields = Object.entries({
    ":path": path,
    ":authority": "localhost",
    "content-type": "application/grpc",
    te: "trailers",
  });
  const literal = (text: string) => [text.length, ...Buffer.from(text)];
  const spelled = fields.flatMap((field) => [HPACK.newEntry, ...field.flatMap(literal)]);
  // The newest entry has the lowest index.
  const indexed = fields.map((_, age) => HPACK.indexed | (HPACK.firstDynamicIndex + age)).reverse();
  const firstHeaders = Buffer.from([HPACK.post, HPACK.http, ...spelled]);
  const laterHeaders = Buffer.from([HPACK.post, HPACK.http, ...indexed]);
  const bodies = messages.map(framed);

  return (index) => {
    const stream = 2 * index + 1;
    return Buffer.concat([
      encodeFrame(TYPE.headers, FLAG.endHeaders, stream, index === 0 ? firstHeaders : laterHeaders),
      encodeFrame(TYPE.data, FLAG.endStream, stream, bodies[index % bodies.length]),
    ]);
  };
}

function encodeFrame(type: number, flags: number, stream: number, payload?: Buffer): Buffer {
  const length = payload?.length ?? 0;
  const frame = Buffer.allocUnsafe(FRAME_HEAD_BYTES + length);
  frame.writeUIntBE(length, 0, 3);
  frame.writeUInt8(type, 3);
  frame.writeUInt8(flags, 4);
  frame.writeUInt32BE(stream, 5);
  payload?.copy(frame, FRAME_HEAD_BYTES);
  return frame;
}

/** Returns a listener for the bytes of a connection, which calls `onFrame` for each complete frame. */
function createFrameReader(
  onFrame: (type: number, flags: number, stream: number, payload: Buffer) => void,
): (chunk: Buffer) => void {
  let unread: Buffer = Buffer.alloc(0);
  return (chunk) => {
    unread = unread.length === 0 ? chunk : Buffer.concat([unread, chunk]);
    while (unread.length >= FRAME_HEAD_BYTES) {
      const end = FRAME_HEAD_BYTES + unread.readUIntBE(0, 3);
      if (unread.length < end) return;
      onFrame(
        unread[3]!,
        unread[4]!,
        unread.readUInt32BE(5),
        unread.subarray(FRAME_HEAD_BYTES, end),
      );
      unread = unread.subarray(end);
    }
  };
}
