// Adds the CORS settings of docs/envoy.md to that page's first configuration, and calls Envoy from Chromium.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { codeBlocks } from "tidegate-test-support/code-blocks";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { startTidegate } from "tidegate-test-support/tidegate-process";
import { test } from "vitest";
import { parse } from "yaml";
import { spawnEnvoy } from "./envoy-process.ts";
import { callFourTimes, openEmptyPage } from "./other-origin.ts";

const block = (text: string) =>
  codeBlocks("docs/envoy.md").find(({ code }) => code.includes(text))!.code;

test("preflights use none of the limit, and a script of another origin reads the denial", async (context) => {
  const page = await openEmptyPage(context);
  const tidegate = await startTidegate(block("# tidegate.yaml"));
  context.onTestFinished(() => tidegate.stop());
  const application = createServer((_request, response) => response.end());
  await once(application.listen(0, "127.0.0.1"), "listening");
  context.onTestFinished(() => application.close().closeAllConnections());

  const ports: Record<string, number> = {
    8000: await freePort(),
    8081: tidegate.grpcPort,
    3000: (application.address() as AddressInfo).port,
  };
  const configuration = parse(
    block("# envoy.yaml")
      .replace(/\b(8000|8081|3000)\b/g, (port) => `${ports[port]}`)
      .replace("timeout: 0.25s", "timeout: 60s"),
  );
  const origin = new URL(page.url()).origin;
  const policy = parse(block("CorsPolicy").replace("https://app.example.com", origin));
  const http = configuration.static_resources.listeners[0].filter_chains[0].filters[0].typed_config;
  http.http_filters.unshift(parse(block("name: envoy.filters.http.cors")));
  Object.assign(http.route_config.virtual_hosts[0], policy);
  context.onTestFinished(spawnEnvoy(JSON.stringify(configuration)));

  const url = `http://127.0.0.1:${ports[8000]}`;
  const headers = { Origin: origin, "Access-Control-Request-Method": "GET" };
  await eventually(() => fetch(url, { method: "OPTIONS", headers }));

  assert.deepEqual(await callFourTimes(page, url), ["200", "200", "200", "429 with a wait"]);
  assert.equal((await fetch(url, { method: "OPTIONS" })).status, 429);
});
