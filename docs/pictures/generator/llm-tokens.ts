// Runs OpenAI's client against the stand-in model under three ways to keep a budget, and draws the billed tokens:
//
//   node --conditions=@tidegate/source docs/pictures/generator/llm-tokens.ts

import { once } from "node:events";
import { writeFileSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { setTimeout } from "node:timers/promises";
import OpenAI from "openai";
import { createLimiter, tokenBucket } from "tidegate";
import { limitModelFetch } from "tidegate/ai";
import { createModelServer } from "../../../examples/ai-gateway/model-server.ts";
import { DARK, LIGHT } from "./svg.ts";

const SECONDS = 20;
const CAPACITY = 3_000;
const PER_SECOND = 500;
const CALLERS = 30;
const MAX_TOKENS = 300;
const ABORT_EVERY = 10;
const STEP_MS = 250;
const KEY = { policy: "user", key: "ada" } as const;
const WAYS = ["check, charge afterwards", "tidegate/ai", "charge the estimate"] as const;

/** Returns the billed tokens after each step. */
async function run(way: (typeof WAYS)[number]): Promise<number[]> {
  let billed = 0;
  const server = createModelServer((tokens) => (billed += tokens)).listen(0, "127.0.0.1");
  await once(server, "listening");
  const limits = [tokenBucket({ unit: "tokens", capacity: CAPACITY, refill: `${PER_SECOND}/s` })];
  const limiter = createLimiter({ policies: { user: { limits } } });
  const { completions } = new OpenAI({
    apiKey: "none",
    baseURL: `http://127.0.0.1:${(server.address() as AddressInfo).port}/v1`,
    maxRetries: 0,
    fetch: way === "tidegate/ai" ? limitModelFetch({ limiter, budgets: KEY }) : undefined,
  }).chat;
  let calls = 0;
  async function call() {
    const cost = way === "charge the estimate" ? MAX_TOKENS + 30 : 1;
    if (way !== "tidegate/ai" && !(await limiter.check({ ...KEY, cost })).allowed) return;
    const content = `#words=${40 + Math.floor(Math.random() * 120)} #pace=5`;
    const messages = [{ role: "user" as const, content }];
    const body = {
      model: "small",
      messages,
      max_tokens: MAX_TOKENS,
      stream_options: { include_usage: true },
    };
    const stream = await completions.create({ ...body, stream: true });
    let left = ++calls % ABORT_EVERY === 0 ? 35 : Number.POSITIVE_INFINITY;
    for await (const { usage } of stream) {
      if (--left === 0) break;
      if (usage && way === WAYS[0])
        await limiter.check({ ...KEY, cost: usage.total_tokens }, { chargeDenied: true });
    }
  }
  const start = performance.now();
  const callers = Array.from({ length: CALLERS }, async () => {
    while (performance.now() - start < SECONDS * 1_000) {
      await call().catch((error) =>
        error instanceof OpenAI.RateLimitError ? undefined : Promise.reject(error),
      );
      await setTimeout(200);
    }
  });
  const totals = [0];
  for (let ms = STEP_MS; ms <= SECONDS * 1_000; ms += STEP_MS) {
    await setTimeout(Math.max(start + ms - performance.now(), 0));
    totals.push(billed);
  }
  await Promise.all(callers);
  server.close().closeAllConnections();
  return totals;
}

function draw(runs: readonly number[][]): string {
  const limit = runs[0]!.map((_, step) => CAPACITY + (PER_SECOND * step * STEP_MS) / 1_000);
  const top = Math.ceil(Math.max(...runs.flat(), ...limit) / 5_000) * 5_000;
  const x = (seconds: number) => (76 + (seconds / SECONDS) * 560).toFixed(1);
  const y = (tokens: number) => 380 - (tokens / top) * 280;
  const text = (style: string, left: string | number, base: number, words: string) =>
    `<text class="${style}" x="${left}" y="${base.toFixed(1)}">${words}</text>`;
  const line = (style: string, totals: readonly number[], name: string) => {
    const points = totals.map(
      (tokens, step) => `${x((step * STEP_MS) / 1_000)},${y(tokens).toFixed(1)}`,
    );
    const share =
      totals === limit ? "" : `: ${Math.round((100 * totals.at(-1)!) / limit.at(-1)!)} %`;
    const label = text(`${style} n`, 644, y(totals.at(-1)!) + 4, name + share);
    return `<polyline class="${style}" points="${points.join(" ")}"/>\n${label}`;
  };
  const colors = (of: typeof LIGHT) =>
    `rect{fill:${of.ground};stroke:${of.edge}}path{stroke:${of.edge}}.t{color:${of.text}}.m{color:${of.muted}}` +
    `.a{color:${of.allowed}}.d{color:${of.denied}}`;
  const ticks = (max: number, step: number) =>
    Array.from({ length: max / step + 1 }, (_, index) => index * step);
  const title = "Tokens that the provider bills, and their share of the limit";
  const summary = [
    `${CALLERS} callers share ${CAPACITY} tokens, plus ${PER_SECOND} a second.`,
    `max_tokens is ${MAX_TOKENS}, answers have 40 to 160 tokens, and every ${ABORT_EVERY}th stream is aborted.`,
  ];
  return [
    '<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 880 420" role="img" aria-labelledby="title desc">',
    `<title id="title">${title}</title>\n<desc id="desc">${summary.join(" ")}</desc>`,
    "<style>text{fill:currentColor;font:13px system-ui,sans-serif}.h{font-size:17px;font-weight:bold}",
    "polyline{fill:none;stroke:currentColor;stroke-width:2}polyline.t{stroke-dasharray:5 4;stroke-width:1.4}",
    `.e{text-anchor:end}.k{text-anchor:middle}${colors(LIGHT)}@media(prefers-color-scheme:dark){${colors(DARK)}}`,
    '</style>\n<rect x=".5" y=".5" width="879" height="419" rx="6"/>',
    text("t h", 24, 32, title),
    ...summary.map((words, index) => text("m", 24, 54 + 18 * index, words)),
    ...ticks(top, 5_000).map(
      (tokens) =>
        `<path d="M76 ${y(tokens).toFixed(1)}h560"/>${text("m e", 68, y(tokens) + 4, tokens.toLocaleString("en"))}`,
    ),
    ...ticks(SECONDS, 5).map((seconds) => text("m k", x(seconds), 402, `${seconds} s`)),
    line("t", limit, "the limit"),
    ...runs.map((totals, index) => line("dam"[index]!, totals, WAYS[index]!)),
    "</svg>\n",
  ].join("\n");
}

writeFileSync(
  new URL("../llm-tokens.svg", import.meta.url),
  draw(await Promise.all(WAYS.map(run))),
);
