// Measures the heap that a list of `usage` takes, with its requests and results, in a process of its own.

import { createLimiter, slidingWindow } from "tidegate";
import { answerMeasurements } from "../process/answer.ts";

const KEYS = 50_000;

function heapBytes(): number {
  for (let round = 0; round < 4; round += 1) globalThis.gc!();
  return process.memoryUsage().heapUsed;
}

answerMeasurements(async (request) => {
  const limits = Array.from({ length: Number(request.limits) }, (_, index) =>
    slidingWindow({ name: `limit-${index}`, limit: 100, window: `${index + 1}h` }),
  );
  const limiter = createLimiter({ policies: { api: { limits } } });
  const createRequests = () =>
    Array.from({ length: KEYS }, (_, index) => {
      return { policy: "api", key: `customer-${100_000 + index}` } as const;
    });
  // The result of a key with a count has more dates.
  for (const request of createRequests()) await limiter.check(request);

  const before = heapBytes();
  const requests = createRequests();
  const results = await limiter.usage(requests);
  const bytes = heapBytes() - before;

  // Reading both lists here also keeps them alive during the measurement.
  if (results.length !== requests.length) throw new Error("usage left keys out");
  await limiter.close();
  return { bytes: bytes / KEYS };
});
