// Kills a service that has far more calls in flight than it can answer at once, and finds the oldest unit that is lost.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { freePort } from "tidegate-test-support/free-port";
import { restartTidegate, type TidegateProcess } from "tidegate-test-support/tidegate-process";
import { encodeHeaders, Http2Connection } from "../grpc/http2-connection.ts";
import { encodeBatch, framed, readRemaining } from "../grpc/messages.ts";
import type { Section } from "../report/section.ts";

const HEADERS = encodeHeaders("/tidegate.v1.RateLimiter/CheckLimits");
const QUOTA = 1_000_000;
const POLICIES = `policies: { quota: { limits: [{ algorithm: fixed-window, limit: ${QUOTA}, window: 36500d }] } }`;
const BATCHES = 500;
const BATCH_KEYS = 500;
const LOAD_MS = 8_000;

const nameOf = (batch: number, at: number) => `user:${batch * BATCH_KEYS + at}`;

export async function measureOverload(): Promise<Section> {
  const measurements = [];
  for (const callers of [4, 16, 64]) measurements.push(await killUnder(callers));
  return {
    title: "A kill under overload",
    how:
      `Each caller sends ${BATCH_KEYS} checks in a call, without a pause. The lost span lasts from the first answer ` +
      "whose units are missing after a restart, to the kill. The scrape is the first request for `/metrics`.",
    valuesTitle: "lost span",
    measurements,
  };
}

async function killUnder(callers: number): Promise<Section["measurements"][number]> {
  const directory = mkdtempSync(join(tmpdir(), "tidegate-counts-"));
  const [yaml, port] = [`data: { directory: ${directory} }\n${POLICIES}`, await freePort()];
  let service = await restartTidegate(yaml, port);
  try {
    const answeredAt = await flood(service, callers);
    const startMs = performance.now();
    await sleep(LOAD_MS);
    const askedMs = performance.now();
    await (await fetch(`http://127.0.0.1:${service.adminPort}/metrics`)).text();
    const killedMs = performance.now();
    await service.stop();
    service = await restartTidegate(yaml, port);
    const connection = await Http2Connection.open(service.grpcPort);
    const names = answeredAt.map((_, batch) => nameOf(batch, 0));
    const answer = await connection.ask(HEADERS, framed(encodeBatch("quota", names, 0)));
    const lostAt = readRemaining(answer).map(
      (left, at) => answeredAt[at]![QUOTA - left] ?? killedMs,
    );
    const answerMs = (callers * (killedMs - startMs)) / answeredAt.flat().length;
    return {
      contender: `${callers} callers`,
      unit: "ms",
      values: [killedMs - Math.min(...lostAt)],
      columns: [
        { title: "mean answer", unit: "ms", value: answerMs },
        { title: "scrape", unit: "ms", value: killedMs - askedMs },
      ],
    };
  } finally {
    await service.stop();
    rmSync(directory, { recursive: true });
  }
}

/** Sends calls until the service ends. Returns a list for each batch of keys, which gets the times of its answers. */
async function flood({ grpcPort }: TidegateProcess, callers: number): Promise<number[][]> {
  const messages = Array.from({ length: BATCHES }, (_, batch) => {
    const names = Array.from({ length: BATCH_KEYS }, (_, at) => nameOf(batch, at));
    return framed(encodeBatch("quota", names));
  });
  const answeredAt = messages.map((): number[] => []);
  let sent = 0;
  const call = async (connection: Http2Connection) => {
    for (;;) {
      const batch = sent++ % BATCHES;
      await connection.ask(HEADERS, messages[batch]!);
      answeredAt[batch]!.push(performance.now());
    }
  };
  const opening = Array.from({ length: callers }, () => Http2Connection.open(grpcPort));
  for (const connection of await Promise.all(opening)) call(connection).catch(() => undefined);
  return answeredAt;
}
