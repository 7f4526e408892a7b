// Schedules the jobs of one measurement. Nothing is closed here, because the parent then kills this process.

import { setTimeout as sleep } from "node:timers/promises";
import { answerMeasurements } from "../process/answer.ts";
import { median } from "../report/statistics.ts";
import { type Schedule, verifyScheduler } from "../verify.ts";
import { openBottleneck, openTidegate } from "./schedulers.ts";
import { BURST, type Order, STEADY } from "./workloads.ts";

answerMeasurements(
  (request) => measure(request as Order),
  (request) => trial(request as Order),
);

function open({ subject, port }: Order): Promise<Schedule> {
  return subject.library === "Tidegate"
    ? openTidegate(subject.checkout, subject.limit, port)
    : openBottleneck(subject.limit, port);
}

async function trial(order: Order): Promise<void> {
  const { library, limit } = order.subject;
  await verifyScheduler(`${library} under ${limit}`, await open(order));
}

async function measure(order: Order): Promise<Record<string, number>> {
  const schedule = await open(order);

  // The first job loads the scripts into Redis.
  await schedule(async () => {});
  return order.workload === "steady" ? runSteady(schedule) : runBurst(schedule);
}

async function runSteady(schedule: Schedule): Promise<Record<string, number>> {
  const timeout = sleep(STEADY.timeoutMs);
  const startMs = performance.now();
  const jobs: Promise<unknown>[] = [];
  const waitsMs: number[] = [];

  for (let index = 0; index < STEADY.jobs; index += 1) {
    const leftMs = startMs + (1_000 * index) / STEADY.perSecond - performance.now();
    if (leftMs > 0) await sleep(leftMs);

    const scheduledMs = performance.now();
    const job = async () => {
      waitsMs.push(performance.now() - scheduledMs);
    };
    jobs.push(schedule(job));
  }

  await Promise.race([Promise.all(jobs), timeout]);
  return { started: waitsMs.length, waitMs: median(waitsMs) };
}

async function runBurst(schedule: Schedule): Promise<Record<string, number>> {
  const timeout = sleep(BURST.timeoutMs);
  const startMs = performance.now();
  let started = 0;
  const job = async () => {
    started += 1;
  };

  const jobs = Array.from({ length: BURST.jobs }, () => schedule(job));
  await Promise.race([Promise.all(jobs), timeout]);
  return { perSecond: (1_000 * started) / (performance.now() - startMs) };
}
