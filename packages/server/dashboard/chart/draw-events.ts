// Draws the events of a history behind the lines of a chart. An outage or a period without history is a band,
// and any other event a line.

import type uPlot from "uplot";
import { faultsFirst, isFault } from "../faults.ts";
import { toSeconds } from "../format.ts";
import type { ChartData } from "./chart-data.ts";
import { colourOf } from "./lines.ts";

/** Opacities, as the last two digits of a hexadecimal colour. */
const BAND_ALPHA = "20";
const LINE_ALPHA = "80";
/** A shorter band looks like a line, and would be invisible with the opacity of a band. */
const MAX_LINE_WIDTH_PX = 2;
/** Points at the line of an event. A bare word above the axis would look like the unit of the chart. */
const POINTER = "▼";

interface Mark {
  text: string;
  tone: "warn" | "muted";
  from: string;
  /** The same as `from` for a line, and undefined for a band that still lasts. */
  to: string | undefined;
}

/** A label is omitted if it would overlap an earlier one, so bands and faults come first. */
function listMarks({ bands, events }: ChartData): Mark[] {
  const bandMarks = bands.map(
    ({ label, from, to }): Mark => ({
      text: label,
      tone: label === "outage" ? "warn" : "muted",
      from,
      to,
    }),
  );
  const lineMarks = events
    .filter(({ kind }) => kind !== "outage")
    .sort(faultsFirst)
    .map(
      (event): Mark => ({
        text: event.kind === "node" ? "start or stop" : event.kind,
        tone: isFault(event) ? "warn" : "muted",
        from: event.at,
        to: event.at,
      }),
    );
  return [...bandMarks, ...lineMarks];
}

export function drawEvents(plot: uPlot, data: ChartData) {
  const { ctx, bbox } = plot;
  const rightEdge = bbox.left + bbox.width;
  const xOf = (at: string) =>
    Math.max(bbox.left, Math.min(rightEdge, plot.valToPos(toSeconds(at), "x", true)));

  ctx.save();
  ctx.font = `${11 * devicePixelRatio}px system-ui`;
  ctx.textAlign = "left";
  ctx.textBaseline = "bottom";

  const labels: { left: number; right: number }[] = [];
  for (const { text, tone, from, to } of listMarks(data)) {
    const colour = colourOf(tone);
    const x = xOf(from);
    const width = (to ? xOf(to) : rightEdge) - x;
    ctx.fillStyle = colour + (width > MAX_LINE_WIDTH_PX ? BAND_ALPHA : LINE_ALPHA);
    ctx.fillRect(x, bbox.top, Math.max(width, devicePixelRatio), bbox.height);

    const label = `${POINTER} ${text}`;
    const labelWidth = ctx.measureText(`${label} `).width;
    const left = Math.min(x - ctx.measureText(POINTER).width / 2, ctx.canvas.width - labelWidth);
    const right = left + labelWidth;
    if (labels.some((other) => left < other.right && right > other.left)) continue;

    ctx.fillStyle = colour;
    ctx.fillText(label, left, bbox.top - 1);
    labels.push({ left, right });
  }

  ctx.restore();
}
