// Writes a report as one self-contained HTML page, without scripts or external resources.
//
// A report is of a scenario or, if it has `log`, of a log alone. The latter has no checks, and its first configuration
// is the ideal limiter itself. Both can replay recorded requests (`isReplay`), and then list the denied callers.
//
// Each `render…` function returns HTML. Any text from the user, such as a name or a key, must pass `escapeHtml`.

import { classOfStream } from "./chart-series.ts";
import { describeDenied, describePeak, listDenied } from "./denied-callers.ts";
import { describeFault, describeWhen } from "./describe-fault.ts";
import { escapeHtml } from "./escape-html.ts";
import { formatLength } from "./log-times.ts";
import { STYLE } from "./page-style.ts";
import type { ConfigurationReport, Report } from "./report.ts";
import { drawChart, highestRate } from "./report-chart.ts";
import { createRows } from "./report-rows.ts";
import { summarize, summarizeConfiguration } from "./report-summary.ts";

/** Each chart is drawn for a wide and for a narrow window, because text in a scaled chart would be too small. */
const WIDTHS = [960, 380];

const CONTENT_SECURITY_POLICY = "default-src 'none'; style-src 'unsafe-inline'";

/**
 * Returns the HTML of the page.
 * @example
 * writeFileSync("report.html", writePage(report));
 */
export function writePage(report: Report): string {
  const { seed, configurations, log } = report;
  const first = configurations[0]!;
  const title = escapeHtml(report.scenario);
  const summary = isOfLog(report) ? describeDenied(first) : summarize(report);
  const maxRate = highestRate(report);
  const sections = configurations.map((configuration, index) =>
    renderConfiguration(report, configuration, { index, maxRate }),
  );

  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="${CONTENT_SECURITY_POLICY}">
<title>${title} · tidegate simulate</title>
<style>${STYLE}</style>
</head>
<body>
<h1>${title}</h1>
<p class="summary">${escapeHtml(summary)}</p>
${renderLines(log ?? [])}${renderLines(report.notes)}
<p class="soft">Simulated by tidegate with seed ${seed}.
${renderFaults(report)}</p>
<ul class="key">${renderLegend(report)}</ul>
${sections.join("\n")}
<h2>Numbers</h2>
<div class="scroll">${renderTable(report)}</div>
${isOfLog(report) ? "" : renderChecks(report)}
<p class="soft foot">Units per second, in intervals of ${formatLength(first.timeline.intervalMs)}.
All configurations receive the same requests.
The same scenario and seed produce the same page. docs/simulation.md explains each row of the table.</p>
</body>
</html>
`;
}

function isOfLog({ log }: Report): boolean {
  return log !== undefined;
}

function renderLines(lines: readonly string[]): string {
  return lines.length === 0 ? "" : `<p>${lines.map(escapeHtml).join("<br>")}</p>`;
}

function renderFaults({ faults }: Report): string {
  if (faults.length === 0) return "No faults.";
  const described = faults.map(
    (fault) => `${escapeHtml(describeFault(fault))} (${describeWhen(fault)})`,
  );
  return `Faults: ${described.join("; ")}.`;
}

/** Explains the lines and areas that occur in the charts. */
function renderLegend({ faults, isReplay, configurations }: Report): string {
  const item = (sample: string, label: string) =>
    `<li><svg viewBox="0 0 26 12" aria-hidden="true">${sample}</svg>${escapeHtml(label)}</li>`;
  const line = (style: string, label: string) =>
    item(`<path class="${style}" d="M0 6H26"/>`, label);
  const area = (style: string, label: string) =>
    item(`<rect class="${style}" width="26" height="12"/>`, label);

  const items = [
    line("allowed", "allowed"),
    line("ideal", "ideal: one limiter that receives every request"),
    line("asked", "requested"),
    area("over", "above the ideal"),
    area("under", "below the ideal"),
  ];
  if (faults.length > 0) items.push(area("fault", "a fault"));
  if (isReplay) items.push(area("denied", "denied"));

  const { traffic } = configurations[0]!;
  if (traffic.length > 1) {
    items.push(...traffic.map(({ name }, index) => line(classOfStream(index), `allowed: ${name}`)));
  }
  return items.join("");
}

function renderConfiguration(
  report: Report,
  configuration: ConfigurationReport,
  { index, maxRate }: { readonly index: number; readonly maxRate: number },
): string {
  const charts = WIDTHS.map((width) =>
    drawChart(report, configuration, { id: `plot-${index}-${width}`, width, maxRate }),
  );
  const isFirst = index === 0;
  const isIdeal = isOfLog(report) && isFirst;
  const denials = report.isReplay ? renderDenials(report, configuration, { isOpen: isFirst }) : "";

  return [
    `<h2>${escapeHtml(configuration.name)}</h2>`,
    renderLines(configuration.limits),
    isIdeal ? "" : `<p class="soft">${summarizeConfiguration(configuration)}</p>`,
    `<figure>${charts.join("")}</figure>${denials}`,
  ].join("\n");
}

function renderDenials(
  report: Report,
  configuration: ConfigurationReport,
  { isOpen }: { readonly isOpen: boolean },
): string {
  const title = [describeDenied(configuration), ...describePeak(report, configuration)].join(". ");
  const [head, ...body] = listDenied(report, configuration, Number.POSITIVE_INFINITY);
  if (head === undefined) return `<p class="foot">${title}</p>`;

  const th = (text: string) => `<th>${escapeHtml(text)}</th>`;
  const td = (text: string) => `<td>${escapeHtml(text)}</td>`;
  const rows = body.map(
    ([caller = "", ...cells]) => `<tr>${th(caller)}${cells.map(td).join("")}</tr>`,
  );
  const table = `<table><thead><tr>${head.map(th).join("")}</tr></thead>${rows.join("\n")}</table>`;
  return `<details${isOpen ? " open" : ""}><summary>${title}</summary><div tabindex="0">${table}</div></details>`;
}

function renderChecks({ configurations }: Report): string {
  const lines = configurations.flatMap(({ name, verdicts }) => {
    return verdicts.map(({ check, held, detail }) => {
      const word = held ? "held" : "failed";
      const finding = `${name}, ${check}: ${detail}`;
      return `<li><span class="word ${word}">${word}</span> <span>${escapeHtml(finding)}</span></li>`;
    });
  });
  return `<h2>Checks</h2>\n<ul class="verdicts">\n${lines.join("\n")}\n</ul>`;
}

function renderTable(report: Report): string {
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
