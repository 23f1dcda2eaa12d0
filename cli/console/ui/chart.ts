/**
 * A time series chart of up to two lines, drawn with uPlot. Its caption shows
 * the values under the pointer, or the latest values.
 */
import { useEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import { computeAxisMax, findClippedPeak } from "./chart_scale.ts";
import { getNowMs } from "./clock.ts";
import { html } from "./view.ts";

const HEIGHT = 108;
/**
 * The limits of the time span of the x axis, in seconds. The span grows with
 * the available data.
 */
const SPAN_S = { min: 60, max: 3_600 };
/**
 * The candidate intervals between x axis labels, in seconds. They are chosen so
 * that at least two labels always fit.
 */
const TIME_STEPS_S = [10, 30, 60, 120, 300, 600, 1_200];
/** Minimum width of an x axis label, in pixels. */
const TIME_LABEL_WIDTH = 52;

/** The data and formatting of a chart. */
export interface ChartProps {
  readonly title: string;
  /** The sample times, in seconds since the Unix epoch. */
  readonly times: readonly number[];
  readonly lines: readonly Series[];
  readonly formatValue: (value: number) => string;
}

/** One series of a chart. */
export interface Series {
  readonly name: string;
  /** The value at each sample time, or undefined if there is no measurement. */
  readonly values: readonly (number | undefined)[];
}

/** The CSS variables that hold the color of each line. */
const LINE_COLORS = ["--accent", "--second"];

/** Renders a chart that adapts to its width and to the color scheme. */
export function Chart({ title, times, lines, formatValue }: ChartProps) {
  const container = useRef<HTMLDivElement>(null);
  const data = useRef<uPlot.AlignedData>([[]]);
  data.current = [
    [...times],
    ...lines.map(({ values }) => values.map((value) => value ?? null)),
  ];
  const plot = useRef<uPlot | undefined>(undefined);
  const [hoveredIndex, setHoveredIndex] = useState<number | null>(null);
  useEffect(() => {
    const element = container.current!;
    const draw = () => {
      plot.current?.destroy();
      plot.current = createPlot(element, {
        lines,
        formatValue,
        setHoveredIndex,
      });
      plot.current.setData(data.current);
    };
    draw();
    const resizeObserver = new ResizeObserver(() =>
      plot.current?.setSize({ width: element.clientWidth, height: HEIGHT })
    );
    resizeObserver.observe(element);
    const darkModeQuery = matchMedia("(prefers-color-scheme: dark)");
    darkModeQuery.addEventListener("change", draw);
    return () => {
      darkModeQuery.removeEventListener("change", draw);
      resizeObserver.disconnect();
      plot.current?.destroy();
    };
  }, []);
  useEffect(() => plot.current?.setData(data.current));
  const index = hoveredIndex ?? times.length - 1;
  const formatCurrentValue = ({ values }: Series) =>
    values[index] === undefined ? "–" : formatValue(values[index]);
  const peak = findClippedPeak(data.current);
  const sinceLabel = times[0] === undefined
    ? ""
    : ` since ${formatClockTime(times[0])}`;
  return html`
    <figure class="card">
      <figcaption>
        <span class="title">${title} <small>${hoveredIndex !== null
          ? `at ${formatClockTime(times[hoveredIndex] ?? 0)}`
          : peak !== undefined &&
            html`
              <span
                title="The highest value is clipped">↑ ${formatValue(
                  peak.value,
                )}, ${formatClockTime(peak.time).slice(0, 5)}</span>
            `}</small></span>
        <span class="values">${lines.map((
          line,
          lineIndex,
        ) => html`<span class="value"><strong>${
          formatCurrentValue(line)
        }</strong>
        <small class="line-${lineIndex}">${line.name}</small></span>`)}</span>
      </figcaption>
      <div class="plot" ref=${container} role="img"
        aria-label="${title}${sinceLabel}: ${lines.map((
          line,
        ) => `${line.name} ${formatCurrentValue(line)}`).join(", ")}"></div>
    </figure>
  `;
}

function createPlot(
  element: HTMLElement,
  { lines, formatValue, setHoveredIndex }:
    & Pick<ChartProps, "lines" | "formatValue">
    & {
      readonly setHoveredIndex: (index: number | null) => void;
    },
): uPlot {
  const getColor = (name: string) => resolveColor(element, name);
  const axis = {
    stroke: getColor("--quiet"),
    grid: { stroke: getColor("--line"), width: 1 },
    ticks: { show: false },
    font: "11px system-ui, sans-serif",
  };
  return new uPlot(
    {
      width: element.clientWidth,
      height: HEIGHT,
      padding: [6, 26, 0, 0],
      legend: { show: false },
      cursor: {
        y: false,
        drag: { x: false, y: false },
        sync: { key: "time" },
      },
      hooks: {
        setCursor: [({ cursor }) => setHoveredIndex(cursor.idx ?? null)],
      },
      scales: {
        x: { range: ({ data: [times] }) => computeTimeRange(times) },
        y: {
          range: ({ data }) => [0, Math.max(4, computeAxisMax(data) * 1.15)],
        },
      },
      axes: [
        {
          ...axis,
          size: 22,
          space: TIME_LABEL_WIDTH,
          incrs: TIME_STEPS_S,
          values: (_, ticks, __, ___, step) =>
            ticks.map((time) =>
              formatClockTime(time).slice(0, step < 60 ? 8 : 5)
            ),
        },
        {
          ...axis,
          size: 58,
          space: 34,
          values: (_, ticks) => ticks.map(formatValue),
        },
      ],
      series: [
        {},
        ...lines.map((_, lineIndex) => ({
          stroke: getColor(LINE_COLORS[lineIndex] ?? "--quiet"),
          width: 1.5,
          points: { show: false },
          ...(lineIndex === 0 && { fill: getColor("--area") }),
        })),
      ],
    },
    [[], ...lines.map(() => [])],
    element,
  );
}

/**
 * Returns the range of the x axis, which ends at the latest sample. For a
 * single sample, uPlot's default would span a day.
 */
function computeTimeRange(times: ArrayLike<number>): [number, number] {
  const lastTime = times[times.length - 1] ?? getNowMs() / 1_000;
  const dataSpanS = lastTime - (times[0] ?? lastTime);
  return [
    lastTime - Math.min(SPAN_S.max, Math.max(SPAN_S.min, dataSpanS)),
    lastTime,
  ];
}

/** Resolves a CSS variable to a color that a canvas accepts. */
function resolveColor(element: HTMLElement, name: string): string {
  element.style.color = `var(${name})`;
  const { color } = getComputedStyle(element);
  element.style.color = "";
  return color;
}

/** Formats a Unix time in seconds as local time, such as "14:05:30". */
function formatClockTime(seconds: number): string {
  return new Date(seconds * 1_000).toTimeString().slice(0, 8);
}
