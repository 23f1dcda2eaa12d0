/** Draws proglog's advantage over each peer as an SVG bar chart. */
import { advantage, type Table } from "./tables.ts";

const WIDTH = 760;
const BAR_PITCH = 20;
const LABEL_END_X = 290;
/** The position of the factor 1. */
const AXIS_X = 480;
const PIXELS_PER_DOUBLING = 30;
/** The range of bar lengths in doublings. A bar's text has the exact factor. */
const DOUBLINGS = { min: -4, max: 7 };

const STYLE = `<style>
text { fill: #1f2328; }
line { stroke: #818b98; }
.ahead { fill: #0969da; }
.behind { fill: #bc4c00; }
@media (prefers-color-scheme: dark) { text { fill: #f0f6fc; } }
</style>`;

/** Returns a chart with one bar for each peer in each line, on a log scale. */
export function drawChart(tables: readonly Table[]): string {
  let y = BAR_PITCH;
  const elements = [
    text(AXIS_X - 8, y, "the peer is ahead", 'text-anchor="end"'),
    text(AXIS_X + 8, y, "proglog is ahead"),
  ];
  for (const { title, lines } of tables) {
    if (lines.every(({ peers }) => peers.length === 0)) continue;
    elements.push(text(8, y += 1.5 * BAR_PITCH, title, 'font-weight="bold"'));
    for (const { label, ours, peers } of lines) {
      for (const [n, peer] of peers.entries()) {
        y += BAR_PITCH;
        if (n === 0) {
          elements.push(text(LABEL_END_X, y, label, 'text-anchor="end"'));
        }
        elements.push(...drawBar(y, peer.system, advantage(ours, peer)));
      }
    }
  }
  const height = y + BAR_PITCH;
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${WIDTH} ${height}" role="img" font-family="system-ui, sans-serif" font-size="13">`,
    "<title>proglog compared with other systems</title>",
    STYLE,
    ...elements,
    `<line x1="${AXIS_X}" x2="${AXIS_X}" y1="6" y2="${height - 6}" />`,
    "</svg>\n",
  ].join("\n");
}

function drawBar(y: number, peer: string, factor: number): string[] {
  const { min, max } = DOUBLINGS;
  const doublings = Math.min(max, Math.max(min, Math.log2(factor)));
  const width = Math.round(Math.abs(doublings) * PIXELS_PER_DOUBLING);
  const size = `y="${y - 12}" width="${width}" height="15"`;
  if (factor >= 1) {
    return [
      `<rect class="ahead" x="${AXIS_X}" ${size} />`,
      text(AXIS_X + width + 6, y, `${factor.toFixed(1)}×`),
      text(AXIS_X - 6, y, peer, 'text-anchor="end"'),
    ];
  }
  const start = AXIS_X - width;
  return [
    `<rect class="behind" x="${start}" ${size} />`,
    text(start - 6, y, `${(1 / factor).toFixed(1)}×`, 'text-anchor="end"'),
    text(AXIS_X + 6, y, peer),
  ];
}

function text(x: number, y: number, content: string, attribute = ""): string {
  return `<text x="${x}" y="${y}" ${attribute}>${content}</text>`;
}
