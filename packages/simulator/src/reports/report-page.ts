// Writes a report as one self-contained HTML page, without scripts or external resources.

import { describeDenied, describePeak, listDenied } from "./denied-callers.ts";
import { escapeHtml } from "./escape-html.ts";
import { describeFault, describeWhen } from "./fault-marks.ts";
import { formatLength } from "./log-times.ts";
import type { ConfigurationReport, Report } from "./report.ts";
import { classOfStream, drawChart, highestRate } from "./report-chart.ts";
import { createRows } from "./report-rows.ts";
import { summarize, summarizeConfiguration } from "./report-summary.ts";

const STYLE = `
:root { color-scheme: light dark; --ink: #1c2430; --soft: #5d6878; --paper: #ffffff; --panel: #f6f7f9; --rule: #dde1e7;
  --allowed: #1d5fd1; --ideal: #1c2430; --asked: #b6bec9; --over: #d6336c; --under: #e8a317;
  --fault: #e4572e; --held: #1a7f4b; }
@media (prefers-color-scheme: dark) { :root { --ink: #e7ebf1; --soft: #9aa6b6; --paper: #12161c; --panel: #1a2029;
  --rule: #2e3744; --allowed: #6ea8ff; --ideal: #e7ebf1; --asked: #566273; --over: #ff6b9d; --under: #ffc14d;
  --fault: #ff8a65; --held: #56c98d; } }
* { box-sizing: border-box; }
body { margin: 0 auto; max-width: 1160px; padding: 32px 24px 64px; background: var(--paper); color: var(--ink);
  font: 15px/1.5 system-ui, sans-serif; }
h1 { font-size: 24px; line-height: 1.25; margin: 0 0 4px; }
h2 { font-size: 16px; margin: 32px 0 8px; }
p { margin: 0 0 12px; }
h1::first-letter { text-transform: uppercase; }
.summary { font-size: 18px; margin-top: 12px; }
.soft { color: var(--soft); }
.foot { margin-top: 24px; }
details { margin-top: 12px; }
details div { max-height: 380px; overflow: auto; }
.scroll { overflow-x: auto; }
table { border-collapse: collapse; width: 100%; font-variant-numeric: tabular-nums; }
th, td { padding: 5px 10px; border-bottom: 1px solid var(--rule); text-align: right; white-space: nowrap; }
th:first-child { position: sticky; left: 0; background: var(--paper); text-align: left; padding-left: 0;
  font-weight: 400; }
thead th { font-weight: 600; vertical-align: bottom; white-space: normal; }
figure { margin: 0; background: var(--panel); border: 1px solid var(--rule); border-radius: 8px; padding: 12px; }
svg { display: block; width: 100%; height: auto; }
figure svg + svg { display: none; }
@media (max-width: 760px) { figure svg { display: none; } figure svg + svg { display: block; } }
@media (max-width: 640px) { body { padding: 24px 16px 48px; } th:first-child { min-width: 140px;
  white-space: normal; } }
svg text { fill: var(--soft); font-size: 12px; }
.grid { stroke: var(--rule); fill: none; }
.asked { stroke: var(--asked); fill: none; }
.ideal { stroke: var(--ideal); fill: none; stroke-width: 1.5; stroke-dasharray: 5 3; }
.allowed { stroke: var(--allowed); fill: none; stroke-width: 2; }
.stream { fill: none; stroke-width: 1.5; }
.s0 { stroke: #1b9e77; } .s1 { stroke: #d95f02; } .s2 { stroke: #9467bd; }
.s3 { stroke: #17becf; } .s4 { stroke: #a6761d; } .s5 { stroke: #e377c2; }
.over { fill: var(--over); opacity: 0.28; }
.denied { fill: var(--fault); opacity: 0.7; }
.under { fill: var(--under); opacity: 0.35; }
.fault { fill: var(--fault); opacity: 0.13; }
svg .fault-name { fill: var(--fault); }
svg .beyond { paint-order: stroke; stroke: var(--panel); stroke-width: 4px; }
.verdicts { padding: 0; list-style: none; }
.verdicts li { display: flex; }
.verdicts .word { flex: none; width: 60px; font-weight: 600; }
.held { color: var(--held); }
.failed { color: var(--over); }
.hover { fill: transparent; }
.hover:hover { fill: var(--soft); opacity: 0.15; }
.key { display: flex; flex-wrap: wrap; gap: 4px 20px; margin: 24px 0 0; padding: 0; list-style: none; }
.key svg { display: inline-block; width: 26px; height: 12px; vertical-align: -1px; margin-right: 6px; }
`;

/** Each chart is drawn for a wide and for a narrow window, because text in a scaled chart would be too small. */
const WIDTHS = [960, 380];

const LINE = (name: string) => `<path class="${name}" d="M0 6H26"/>`;
const AREA = (name: string) => `<rect class="${name}" width="26" height="12"/>`;
const KEY = [
  [LINE("allowed"), "allowed"],
  [LINE("ideal"), "ideal: one limiter that receives every request"],
  [LINE("asked"), "requested"],
  [AREA("over"), "above the ideal"],
  [AREA("under"), "below the ideal"],
  [AREA("fault"), "a fault"],
] as const;

/**
 * Returns the HTML of the page.
 * @example
 * writeFileSync("report.html", writePage(report));
 */
export function writePage(report: Report): string {
  const { scenario, seed, faults, configurations } = report;
  const max = highestRate(report);
  const title = escapeHtml(scenario);
  const shownFaults = faults.map(
    (fault) => `${escapeHtml(describeFault(fault))} (${describeWhen(fault)})`,
  );
  const { traffic } = configurations[0]!;
  const streams = traffic.map(({ name }, index) => [
    LINE(classOfStream(index)),
    `allowed: ${escapeHtml(name)}`,
  ]);
  const samples = KEY.filter(([, words]) => words !== "a fault" || faults.length > 0);
  const denials = report.isReplay ? [[AREA("denied"), "denied"]] : [];
  const key = [...samples, ...denials, ...(streams.length > 1 ? streams : [])].map(
    ([sample, words]) => {
      return `<li><svg viewBox="0 0 26 12" aria-hidden="true">${sample}</svg>${words}</li>`;
    },
  );
  const policy = "default-src 'none'; style-src 'unsafe-inline'";
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="${policy}">
<title>${title} · tidegate simulate</title>
<style>${STYLE}</style>
</head>
<body>
<h1>${title}</h1>
<p class="summary">${escapeHtml(report.log ? describeDenied(configurations[0]!) : summarize(report))}</p>
${[report.log ?? [], report.notes].map(writeLines).join("")}
<p class="soft">Simulated by tidegate with seed ${seed}.
${shownFaults.length === 0 ? "No faults." : `Faults: ${shownFaults.join("; ")}.`}</p>
<ul class="key">${key.join("")}</ul>
${configurations
  .map((configuration, index) => {
    const chart = WIDTHS.map((width) =>
      drawChart(report, configuration, { id: `plot-${index}-${width}`, width, max }),
    ).join("");
    const isExact = report.log !== undefined && index === 0;
    const summary = isExact ? "" : `<p class="soft">${summarizeConfiguration(configuration)}</p>`;
    const limits = writeLines(configuration.limits);
    const denied = report.isReplay ? writeDenied(report, configuration, index === 0) : "";
    return `<h2>${escapeHtml(configuration.name)}</h2>\n${limits}\n${summary}\n<figure>${chart}</figure>${denied}`;
  })
  .join("\n")}
<h2>Numbers</h2>
<div class="scroll">${writeTable(report)}</div>
${report.log ? "" : `<h2>Checks</h2>\n<ul class="verdicts">\n${writeVerdicts(report)}\n</ul>`}
<p class="soft foot">Units per second, in intervals of ${formatLength(configurations[0]!.timeline.intervalMs)}.
All configurations receive the same requests.
The same scenario and seed produce the same page. docs/simulation.md explains each row of the table.</p>
</body>
</html>
`;
}

function writeLines(lines: readonly string[]): string {
  return lines.length === 0 ? "" : `<p>${lines.map(escapeHtml).join("<br>")}</p>`;
}

function writeDenied(report: Report, configuration: ConfigurationReport, isOpen: boolean): string {
  const rows = listDenied(report, configuration, Number.POSITIVE_INFINITY).map((row, line) => {
    const cells = row
      .map(escapeHtml)
      .map((cell, at) => (line && at ? `<td>${cell}</td>` : `<th>${cell}</th>`));
    return `<tr>${cells.join("")}</tr>`;
  });
  const title = [describeDenied(configuration), ...describePeak(report, configuration)].join(". ");
  if (rows.length === 0) return `<p class="foot">${title}</p>`;
  const table = `<table><thead>${rows[0]}</thead>${rows.slice(1).join("\n")}</table>`;
  return `<details${isOpen ? " open" : ""}><summary>${title}</summary><div tabindex="0">${table}</div></details>`;
}

function writeVerdicts({ configurations }: Report): string {
  const lines = configurations.flatMap(({ name, verdicts }) => {
    return verdicts.map(({ check, held, detail }) => {
      const word = held ? "held" : "failed";
      const said = `${name}, ${check}: ${detail}`;
      return `<li><span class="word ${word}">${word}</span> <span>${escapeHtml(said)}</span></li>`;
    });
  });
  return lines.join("\n");
}

function writeTable(report: Report): string {
  const names = report.configurations.map(({ name }) => `<th scope="col">${escapeHtml(name)}</th>`);
  const rows = createRows(report).map(({ label, values }) => {
    const cells = values.map((value) => `<td>${escapeHtml(value)}</td>`);
    return `<tr><th scope="row">${escapeHtml(label)}</th>${cells.join("")}</tr>`;
  });
  return `<table>
<thead><tr><th></th>${names.join("")}</tr></thead>
<tbody>
${rows.join("\n")}
</tbody>
</table>`;
}
