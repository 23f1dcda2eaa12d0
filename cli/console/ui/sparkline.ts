/** A small line chart without axes, for a table cell. */
import { html } from "./view.ts";

const SPARKLINE_WIDTH = 90;
const SPARKLINE_HEIGHT = 20;
const SPARKLINE_POINTS = 30;

/** Renders up to 30 values, oldest first, on a scale that starts at 0. */
export function Sparkline({ values }: { readonly values: readonly number[] }) {
  const max = Math.max(1, ...values);
  const points = values.map((value, index) => {
    const x = SPARKLINE_WIDTH -
      (values.length - 1 - index) * (SPARKLINE_WIDTH / (SPARKLINE_POINTS - 1));
    return `${x.toFixed(1)},${
      (SPARKLINE_HEIGHT - 1 - value / max * (SPARKLINE_HEIGHT - 2)).toFixed(1)
    }`;
  });
  return html`
    <svg class="spark" width=${SPARKLINE_WIDTH} height=${SPARKLINE_HEIGHT}
      aria-hidden="true">
      <polyline points=${points.join(" ")} />
    </svg>
  `;
}
