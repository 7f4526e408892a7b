// Writes a report as one self-contained HTML page, without scripts or external resources.
//
// Each `render…` function returns HTML. Any text from the user, such as a name or a key, must pass `escapeHtml`.

import { describeDenied, describePeak, listDenied } from "./denied-callers.ts";
import { escapeHtml } from "./escape-html.ts";
import { formatLength } from "./log-times.ts";
import { STYLE } from "./page-style.ts";
import type { Report } from "./report.ts";
import { drawChart } from "./report-chart.ts";

/** The chart is drawn for a wide and for a narrow window, because text in a scaled chart would be too small. */
const WIDTHS = [960, 380];

const CONTENT_SECURITY_POLICY = "default-src 'none'; style-src 'unsafe-inline'";

const LEGEND = [
  ["allowed", '<path class="allowed" d="M0 6H26"/>'],
  ["requested", '<path class="requested" d="M0 6H26"/>'],
  ["denied", '<rect class="denied" width="26" height="12"/>'],
];

export function writePage(report: Report, logName: string): string {
  const title = escapeHtml(`Replay of ${logName}`);
  const legend = LEGEND.map(
    ([label, sample]) =>
      `<li><svg viewBox="0 0 26 12" aria-hidden="true">${sample}</svg>${label}</li>`,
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
<p class="summary">${escapeHtml(describeDenied(report))}</p>
${renderLines(report.limits)}${renderLines(report.log)}${renderLines(report.notes)}
<h2>Traffic</h2>
<ul class="key">${legend.join("")}</ul>
<figure>${WIDTHS.map((width) => drawChart(report, width)).join("")}</figure>
<p class="soft">Units per second, in intervals of ${formatLength(report.timeline.intervalMs)}.
A request is one unit, unless it has a cost.</p>
${renderDenials(report)}
</body>
</html>
`;
}

function renderLines(lines: readonly string[]): string {
  return lines.length === 0 ? "" : `<p>${lines.map(escapeHtml).join("<br>")}</p>`;
}

function renderDenials(report: Report): string {
  const [head, ...body] = listDenied(report, Number.POSITIVE_INFINITY);
  if (head === undefined) return "";

  const th = (text: string) => `<th>${escapeHtml(text)}</th>`;
  const td = (text: string) => `<td>${escapeHtml(text)}</td>`;
  const rows = body.map(
    ([caller = "", ...cells]) => `<tr>${th(caller)}${cells.map(td).join("")}</tr>`,
  );
  return `<h2>Denied callers</h2>
${renderLines(describePeak(report))}
<div class="scroll" tabindex="0"><table><thead><tr>${head.map(th).join("")}</tr></thead>
${rows.join("\n")}
</table></div>`;
}
