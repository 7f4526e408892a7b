// A small SaaS: plans with a monthly quota, credits after an allowance, a usage page, a mail at 80 %, and a report.

import express, { type Request, type RequestHandler } from "express";
import {
  type Clock,
  type Crossing,
  calendarWindow,
  createLimiter,
  fixedWindow,
  isCounted,
  type Limiter,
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
  /** Day of the month on which the subscription began. Default: 1. */
  billingDay?: number;
  /** All credits that the customer has ever received. */
  credits: number;
}

export interface SaasOptions {
  readonly customers: readonly Customer[];
  readonly sendMail: (customer: string, text: string) => void;
  /** Without a store, the counts are in memory. */
  readonly store?: Store | undefined;
  readonly clock?: Clock;
}

const CREDITS_PER_PURCHASE = 10;
const FREE_LIMITS = planLimits({ perSecond: 50, perMonth: 100 });

export function createSaas({ customers, sendMail, store, clock }: SaasOptions) {
  const limiter = createLimiter({
    store,
    clock,
    policies: {
      api: { limits: FREE_LIMITS, thresholds: { month: ["80%", "100%"] }, onStoreFailure: "local" },
      exports: { limits: includedExports(), onStoreFailure: "deny" },
      credits: { limits: creditLimits(0), onStoreFailure: "deny" },
    },
    telemetry: { onThreshold: mailOnce(sendMail) },
  });
  const app = express();

  app.get("/login/:token", (req, res) => {
    res.cookie("token", req.params.token, { httpOnly: true, sameSite: "lax" }).redirect("/");
  });
  app.use(authenticate(customers));

  app.use(
    "/api",
    rateLimit({
      limiter,
      policy: "api",
      key: customerId,
      limits: (req) => apiLimits(customerOf(req)),
    }),
  );
  app.get("/api/forecast", (_req, res) => {
    res.json({ tide: "rising" });
  });

  app.post("/exports", payForExport(limiter), (_req, res) => {
    res.json({ exported: true });
  });

  // In a real shop, the webhook of the billing system does this.
  app.post("/credits", (req, res) => {
    customerOf(req).credits += CREDITS_PER_PURCHASE;
    res.redirect(303, "/");
  });

  app.get("/", showUsage(limiter));

  return {
    app,
    lastMonth: () => reportLastMonth(limiter, customers),
    close: () => limiter.close(),
  };
}

interface Plan {
  readonly perSecond: number;
  readonly perMonth: number;
  readonly startsOn?: number | undefined;
}

function planLimits({ perSecond, perMonth, startsOn }: Plan) {
  return [
    tokenBucket({ name: "rate", capacity: 2 * perSecond, refill: `${perSecond}/s` }),
    calendarWindow({ name: "month", limit: perMonth, per: "month", startsOn, keepPrevious: true }),
  ];
}

function apiLimits({ plan, billingDay }: Customer) {
  if (plan !== "pro") return FREE_LIMITS;
  return planLimits({ perSecond: 500, perMonth: 100_000, startsOn: billingDay });
}

/** The monthly allowance of the pro plan. */
function includedExports(startsOn?: number) {
  return [calendarWindow({ name: "month", limit: 3, per: "month", startsOn })];
}

/**
 * Credits do not expire. Fixed windows are counted from 1970, so the first one of 100 years lasts until 2069.
 * A purchase raises its limit, and the used credits stay counted.
 */
function creditLimits(credits: number) {
  return [fixedWindow({ name: "credits", limit: credits, window: "36500d" })];
}

/** Accepts a bearer token or the cookie of /login. Later handlers read the customer with customerOf(). */
function authenticate(customers: readonly Customer[]): RequestHandler {
  const customersByToken = new Map(customers.map((customer) => [customer.token, customer]));

  return (req, res, next) => {
    const header = req.get("authorization") ?? req.get("cookie") ?? "";
    const token = /(?:^Bearer |\btoken=)(?<token>[\w-]+)/.exec(header)?.groups?.token ?? "";
    res.locals.customer = customersByToken.get(token);
    if (res.locals.customer === undefined) res.status(401).send("Log in first.");
    else next();
  };
}

const customerOf = (req: Request): Customer => req.res?.locals.customer;
const customerId = (req: Request) => customerOf(req).id;

/** Charges an export to the month's allowance first, and to purchased credits second. */
function payForExport(limiter: Limiter): RequestHandler {
  const payWithCredits = rateLimit({
    limiter,
    policy: "credits",
    key: customerId,
    limits: (req) => creditLimits(customerOf(req).credits),
  });

  return async (req, res, next) => {
    const customer = customerOf(req);
    if (customer.plan === "free") return payWithCredits(req, res, next);

    const limits = includedExports(customer.billingDay);
    const decision = await limiter.check({ policy: "exports", key: customer.id, limits });
    if (decision.allowed) return next();

    // During an outage of the store, the policy denies without counting. That must not cost a credit.
    const isAllowanceUsedUp = decision.limitName === "month" && isCounted(decision);
    if (isAllowanceUsedUp) payWithCredits(req, res, next);
    else res.status(503).send("Exports are not available right now.");
  };
}

function showUsage(limiter: Limiter): RequestHandler {
  return async (req, res) => {
    const customer = customerOf(req);
    try {
      const [api, credits] = await limiter.usage([
        { policy: "api", key: customer.id, limits: apiLimits(customer) },
        { policy: "credits", key: customer.id, limits: creditLimits(customer.credits) },
      ]);
      // There is a usage for each request, and the policy "credits" has a single limit.
      res.send(usagePage(customer, api!, credits!.limits[0]!));
    } catch (error) {
      const isOutage = error instanceof TidegateError && error.transient;
      if (!isOutage) throw error;
      res.status(503).send(unavailablePage());
    }
  };
}

/** Returns the requests of last month by customer. Run it on each billing day, and store the result. */
async function reportLastMonth(
  limiter: Limiter,
  customers: readonly Customer[],
): Promise<Map<string, number>> {
  const usages = await limiter.usage(
    customers.map((customer) => ({ policy: "api", key: customer.id, limits: apiLimits(customer) })),
  );

  const report = new Map<string, number>();
  for (const [index, { id }] of customers.entries()) {
    const month = usages[index]!.limits.find(({ name }) => name === "month");
    report.set(id, month!.previous!);
  }
  return report;
}

/** The same threshold can be reported twice, so this remembers the mails. A real shop would use a table. */
function mailOnce(sendMail: SaasOptions["sendMail"]) {
  const sent = new Set<string>();

  return async ({ key, used, limit, threshold, periodStart }: Crossing) => {
    const id = `${key} ${periodStart} ${limit} ${threshold}`;
    if (sent.has(id)) return;

    sent.add(id);
    try {
      await sendMail(key, `You have used ${used} of ${limit} requests.`);
    } catch (error) {
      sent.delete(id);
      throw error;
    }
  };
}
