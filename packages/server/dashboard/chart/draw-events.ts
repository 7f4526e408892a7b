// Draws the events of a history behind the lines of a chart. An outage is a band, and any other event a line.

import type uPlot from "uplot";
import type { HistoryEvent } from "../../src/node/history-resources.ts";
import { faultsFirst, isFault } from "../faults.ts";
import { toSeconds } from "../format.ts";
import { colourOf } from "./lines.ts";

/** Opacities, as the last two digits of a hexadecimal colour. */
const BAND_ALPHA = "20";
const LINE_ALPHA = "80";
/** A shorter outage looks like a line, and would be invisible with the opacity of a band. */
const MAX_LINE_WIDTH_PX = 2;
/** Points at the line of an event. A bare word above the axis would look like the unit of the chart. */
const POINTER = "▼";

export function drawEvents(plot: uPlot, events: HistoryEvent[]) {
  const { ctx, bbox } = plot;
  const rightEdge = bbox.left + bbox.width;
  const xOf = (at: string) =>
    Math.max(bbox.left, Math.min(rightEdge, plot.valToPos(toSeconds(at), "x", true)));

  ctx.save();
  ctx.font = `${11 * devicePixelRatio}px system-ui`;
  ctx.textAlign = "left";
  ctx.textBaseline = "bottom";

  // A label is omitted if it would overlap an earlier one, so faults come first.
  const labels: { left: number; right: number }[] = [];
  for (const event of events.toSorted(faultsFirst)) {
    const colour = colourOf(isFault(event) ? "warn" : "muted");
    const x = xOf(event.at);
    const endX = event.until ? xOf(event.until) : rightEdge;
    const width = event.kind === "outage" ? endX - x : 0;
    ctx.fillStyle = colour + (width > MAX_LINE_WIDTH_PX ? BAND_ALPHA : LINE_ALPHA);
    ctx.fillRect(x, bbox.top, Math.max(width, devicePixelRatio), bbox.height);

    const label = `${POINTER} ${event.kind === "node" ? "start or stop" : event.kind}`;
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
