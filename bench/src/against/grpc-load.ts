// Sends CheckLimit calls over many keys, in a process of its own. Arguments: the port, and optionally a token.

import { encodeHeaders, Http2Connection } from "../grpc/http2-connection.ts";
import { encodeCheck, framed } from "../grpc/messages.ts";
import { answerMeasurements } from "../process/answer.ts";
import { closedLoop } from "../process/load.ts";

const [port, token] = process.argv.slice(2);
const IN_FLIGHT = 128;
const connections = await Promise.all([1, 2, 3, 4].map(() => Http2Connection.open(Number(port))));
const headers = encodeHeaders("/tidegate.v1.RateLimiter/CheckLimit", token);
const messages = Array.from({ length: 10_000 }, (_, index) => {
  return framed(encodeCheck("api", `user:${1_000_000 + index}`));
});

function send(index: number) {
  return connections[index % connections.length]!.call(headers, messages[index % messages.length]!);
}

answerMeasurements(async ({ sliceMs }) => {
  return { perSecond: await closedLoop(send, IN_FLIGHT, sliceMs as number) };
});
