// The style sheet of the HTML report, with a light and a dark theme. Its classes also colour the chart.

export const STYLE = `
:root { color-scheme: light dark; --ink: #1c2430; --soft: #5d6878; --paper: #ffffff; --panel: #f6f7f9; --rule: #dde1e7;
  --allowed: #1d5fd1; --requested: #b6bec9; --denied: #e4572e; }
@media (prefers-color-scheme: dark) { :root { --ink: #e7ebf1; --soft: #9aa6b6; --paper: #12161c; --panel: #1a2029;
  --rule: #2e3744; --allowed: #6ea8ff; --requested: #566273; --denied: #ff8a65; } }
* { box-sizing: border-box; }
body { margin: 0 auto; max-width: 1160px; padding: 32px 24px 64px; background: var(--paper); color: var(--ink);
  font: 15px/1.5 system-ui, sans-serif; }
h1 { font-size: 24px; line-height: 1.25; margin: 0 0 4px; }
h2 { font-size: 16px; margin: 32px 0 8px; }
p { margin: 0 0 12px; }
.summary { font-size: 18px; margin-top: 12px; }
.soft { color: var(--soft); }
.scroll { overflow-x: auto; }
table { border-collapse: collapse; width: 100%; font-variant-numeric: tabular-nums; }
th, td { padding: 5px 10px; border-bottom: 1px solid var(--rule); text-align: right; white-space: nowrap; }
th:first-child { position: sticky; left: 0; background: var(--paper); text-align: left; padding-left: 0;
  font-weight: 400; }
thead th { font-weight: 600; vertical-align: bottom; white-space: normal; }
figure { margin: 0 0 8px; background: var(--panel); border: 1px solid var(--rule); border-radius: 8px; padding: 12px; }
svg { display: block; width: 100%; height: auto; }
figure svg + svg { display: none; }
@media (max-width: 760px) { figure svg { display: none; } figure svg + svg { display: block; } }
@media (max-width: 640px) { body { padding: 24px 16px 48px; } th:first-child { min-width: 140px;
  white-space: normal; } }
svg text { fill: var(--soft); font-size: 12px; }
.grid { stroke: var(--rule); fill: none; }
.requested { stroke: var(--requested); fill: none; }
.allowed { stroke: var(--allowed); fill: none; stroke-width: 2; }
.denied { fill: var(--denied); opacity: 0.7; }
svg .beyond { paint-order: stroke; stroke: var(--panel); stroke-width: 4px; }
.hover { fill: transparent; }
.hover:hover { fill: var(--soft); opacity: 0.15; }
.key { display: flex; flex-wrap: wrap; gap: 4px 20px; margin: 0 0 8px; padding: 0; list-style: none; }
.key svg { display: inline-block; width: 26px; height: 12px; vertical-align: -1px; margin-right: 6px; }
`;
