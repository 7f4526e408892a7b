// A process of an application with plans, for dashboard-plans.test.ts. It answers each message of its parent with a
// decision or, if the message has `units`, with a grant.

import { type CheckRequest, calendarWindow, createLimiter } from "tidegate";
import { redisStore } from "tidegate/redis";
import { joinDashboard } from "tidegate-dashboard-agent";

const quota = (limit: number) => [calendarWindow({ name: "quota", limit, per: "year" })];

const limiter = createLimiter<string>({
  store: redisStore({ url: process.argv[2]! }),
  policies: {
    api: { limits: quota(5), plans: { small: quota(20), pro: quota(100) }, timeout: "1s" },
  },
});
await joinDashboard(limiter, { name: "shop" });

process.on("message", async (message: { request: CheckRequest; units?: number }) => {
  const { units } = message;
  const request = { ...message.request, policy: "api" };
  process.send!(
    units ? limiter.prepareGrant(request, { id: "order", units }) : await limiter.check(request),
  );
});
process.once("disconnect", () => limiter.close());
process.send!("ready");
