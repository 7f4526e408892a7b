// A small SaaS: plans with a monthly quota, credits that never refill, a usage page, a mail at 80 %, and a report.

import express, { type Request } from "express";
import {
  type Clock,
  calendarWindow,
  createLimiter,
  fixedWindow,
  type Store,
  TidegateError,
  tokenBucket,
} from "tidegate";
import { rateLimit } from "tidegate/express";
import { unavailablePage, usagePage } from "./pages.ts";

/** A row of your database. */
export interface Customer {
  readonly id: string;
  /** The secret with which the customer logs in. */
  readonly token: string;
  plan: "free" | "pro";
  /** All credits that the customer has ever received. */
  credits: number;
}

export interface SaasOptions {
  readonly customers: readonly Customer[];
  readonly sendMail: (customer: string, text: string) => void;
  /** Tests leave the store out, and pass a manual clock. */
  readonly store?: Store;
  readonly clock?: Clock;
}

const plan = (perSecond: number, perMonth: number) => [
  tokenBucket({ name: "rate", capacity: 2 * perSecond, refill: `${perSecond}/s` }),
  calendarWindow({ name: "month", limit: perMonth, per: "month", keepPrevious: true }),
];
const plans = { free: plan(50, 100), pro: plan(500, 100_000) };

/** The window ends in 2069. A purchase raises its limit, and the used credits stay counted. */
const credits = (limit: number) => [fixedWindow({ name: "credits", limit, window: "36500d" })];

export function createSaas({ customers, sendMail, store, clock }: SaasOptions) {
  const limiter = createLimiter({
    store,
    clock,
    coordination: "central",
    policies: {
      api: { limits: plans.free, plans, thresholds: { month: ["80%", "100%"] } },
      credits: { limits: credits(1), onStoreFailure: "deny" },
    },
    telemetry: {
      onThreshold: ({ key, used, limit }) =>
        sendMail(key, `You have used ${used} of ${limit} requests.`),
    },
  });

  const byToken = new Map(customers.map((one) => [one.token, one]));
  const customerOf = (req: Request) => req.res!.locals.customer as Customer;
  const key = (req: Request) => customerOf(req).id;
  const app = express();

  app.get("/login/:token", (req, res) => {
    res.cookie("token", req.params.token, { httpOnly: true, sameSite: "lax" }).redirect("/");
  });
  app.use((req, res, next) => {
    const given = req.get("authorization") ?? req.get("cookie") ?? "";
    res.locals.customer = byToken.get(/(?:^Bearer |\btoken=)([\w-]+)/.exec(given)?.[1] ?? "");
    if (res.locals.customer === undefined) res.status(401).send("Log in first.");
    else next();
  });

  app.use("/api", rateLimit({ limiter, policy: "api", key, plan: (req) => customerOf(req).plan }));
  app.get("/api/forecast", (_req, res) => void res.json({ tide: "rising" }));

  const limits = (req: Request) => credits(customerOf(req).credits);
  app.post("/exports", rateLimit({ limiter, policy: "credits", key, limits }), (_req, res) => {
    res.json({ exported: true });
  });
  // In a real shop, the webhook of the billing system does this.
  app.post("/credits", (req, res) => {
    customerOf(req).credits += 10;
    res.redirect(303, "/");
  });

  app.get("/", async (req, res) => {
    const customer = customerOf(req);
    try {
      const [api, bought] = await limiter.usage([
        { policy: "api", key: customer.id, plan: customer.plan },
        { policy: "credits", key: customer.id, limits: limits(req) },
      ]);
      res.send(usagePage(customer, api!.limits[1]!, bought!.limits[0]!));
    } catch (error) {
      if (!(error instanceof TidegateError && error.transient)) throw error;
      res.status(503).send(unavailablePage());
    }
  });

  /** Returns the requests of last month by customer. Run it on the first day, and store the result. */
  async function lastMonth(): Promise<Map<string, number>> {
    const usages = await limiter.usage(
      customers.map(({ id, plan }) => ({ policy: "api", key: id, plan })),
    );
    return new Map(usages.map(({ limits }, at) => [customers[at]!.id, limits[1]!.previous!]));
  }

  return { app, lastMonth, close: () => limiter.close() };
}
