// A thread that sends one check after another to the HTTP port in `workerData`. It answers each message with the
// longest wait since the message before, in milliseconds.

import { connect } from "node:net";
import { parentPort, workerData } from "node:worker_threads";

const BODY = JSON.stringify({ policy: "api", key: "probe" });
const REQUEST =
  "POST /v1/check HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n" +
  `Content-Length: ${BODY.length}\r\n\r\n${BODY}`;

const open = () => connect(workerData, "127.0.0.1").setNoDelay().on("data", receive);
let socket = open().on("connect", ask);
let sentMs = 0;
let slowestMs = 0;

function ask(): void {
  sentMs = performance.now();
  socket.write(REQUEST);
}

function receive(bytes: Buffer): void {
  if (bytes.includes("Connection: close")) socket = open();
  if (!bytes.toString().endsWith("}")) return;
  slowestMs = Math.max(slowestMs, performance.now() - sentMs);
  // Without a pause, the probe would take one of two cores.
  setTimeout(ask, 1);
}

parentPort!.on("message", () => {
  parentPort!.postMessage(slowestMs);
  slowestMs = 0;
});
