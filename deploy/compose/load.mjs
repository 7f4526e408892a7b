// Traffic for Grafana: 500 checks per second, a fifth of them from one client. Arguments: SECONDS URL...

import { setTimeout } from "node:timers/promises";

const [seconds, ...urls] = process.argv.slice(2);
const counts = { allowed: 0, denied: 0, failed: 0 };

async function check(number) {
  const key = `load:${number % 5 === 0 ? 1 : Math.ceil(Math.random() * 1_000)}`;
  const response = await fetch(`${urls[number % urls.length]}/v1/check`, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ policy: "api", key }),
  });
  const { allowed } = await response.json();
  counts[allowed === undefined ? "failed" : allowed ? "allowed" : "denied"] += 1;
}

// The first process of a container ignores signals that it does not handle.
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit());
for (let tenth = 0; tenth < 10 * seconds; tenth += 1) {
  const checks = Array.from({ length: 50 }, (_, number) =>
    check(number).catch(() => counts.failed++),
  );
  await Promise.all([...checks, setTimeout(100)]);
}
console.log(JSON.stringify(counts));
