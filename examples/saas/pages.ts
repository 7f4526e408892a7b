// The pages of the small SaaS.

import type { KeyUsage, LimitUsage } from "tidegate";

const STYLE = `
  body { font: 16px/1.5 system-ui; max-width: 34rem; margin: 2rem auto; padding: 0 1rem; color: #17202a }
  section { border: 1px solid #d5dbe1; border-radius: 8px; padding: 0 1.2rem 1rem; margin: 1rem 0 }
  h2 { font-size: 1rem } b { font-size: 1.6rem } p { margin: 0.4rem 0 } meter { width: 100%; height: 1.4rem }
  button { font: inherit; padding: 0.3rem 0.9rem }`;

const page = (body: string) =>
  `<!doctype html><html lang="en"><title>Usage</title><style>${STYLE}</style>${body}</html>`;
const count = (units: number) => units.toLocaleString("en");
const escaped = (text: string) => text.replace(/[&<]/g, (one) => `&#${one.charCodeAt(0)};`);
const day = (date: string) =>
  new Date(date).toLocaleDateString("en", { dateStyle: "long", timeZone: "UTC" });
const meter = ({ used, limit }: LimitUsage) =>
  `<meter value="${used}" max="${limit}" high="${0.8 * limit}" optimum="0"></meter>`;

export function usagePage(
  customer: { readonly id: string; readonly plan: string },
  api: KeyUsage,
  credits: LimitUsage,
): string {
  const month = api.limits[1]!;
  const dates = [api.blockedUntil, ...api.limits.map(({ availableAt }) => availableAt)];
  const next = dates.filter(Boolean).sort().at(-1);
  return page(`
    <h1>Usage of ${escaped(customer.id)}</h1>
    <section>
      <h2>Requests, ${customer.plan} plan</h2>
      <p><b>${count(month.used)}</b> of ${count(month.limit)} used in the period from ${day(month.periodStart!)}</p>
      ${meter(month)}
      <p>The quota renews on ${day(month.periodEnd!)}. Last month: ${count(month.previous!)}.</p>
      ${next ? `<p>Your next request is possible on ${new Date(next).toUTCString()}.</p>` : ""}
    </section>
    <section>
      <h2>Export credits</h2>
      <p><b>${count(credits.remaining)}</b> left, ${count(credits.used)} used</p>
      ${meter(credits)}
      <form method="post" action="/credits"><button>Buy 10 credits</button></form>
    </section>`);
}

export function unavailablePage(): string {
  return page("<h1>Usage</h1><p>Your usage cannot be shown right now. Try again in a minute.</p>");
}
