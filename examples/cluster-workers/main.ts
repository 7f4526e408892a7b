// The workers of node:cluster share one exact limit without Redis. The primary runs the service, and the workers call
// it through a Unix socket.
//
//   npm run example -- cluster-workers

import cluster from "node:cluster";
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { tokenBucket } from "tidegate";
import { createClient } from "tidegate-client";
import { createConfiguration, startService } from "tidegate-server";

const WORKERS = 4;
const REQUESTS = 100;

if (cluster.isPrimary) {
  const directory = await mkdtemp(join(tmpdir(), "tidegate-"));
  const socket = join(directory, "http.sock");
  const configuration = await createConfiguration({
    policies: { api: { limits: [tokenBucket({ capacity: 150, refill: "1/h" })] } },
    socket,
    ports: { http: 0, grpc: 0, admin: 0 },
    log: { level: "error" },
  });
  const service = await startService(configuration);
  const workers = Array.from({ length: WORKERS }, () => cluster.fork({ SOCKET: socket }));
  const reports = await Promise.all(workers.map((worker) => once(worker, "message")));
  const allowed = reports.reduce((sum, [count]) => sum + count, 0);
  console.log(`${WORKERS} workers made ${WORKERS * REQUESTS} requests; ${allowed} were allowed`);
  cluster.disconnect();
  await service.drain();
  await rm(directory, { recursive: true });
} else {
  // No user waits for these requests, so an exact answer matters more than a fast one.
  const limiter = createClient({ url: `unix:${process.env.SOCKET}`, timeout: "30s" });
  let passed = 0;
  for (let request = 0; request < REQUESTS; request += 1) {
    const { allowed } = await limiter.check({ policy: "api", key: "user:42" });
    if (allowed) passed += 1;
  }
  await limiter.close();
  process.send!(passed);
}
