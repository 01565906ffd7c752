/** The charts of the overview. */
import type { JSX } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import UPlot from 'uplot';
import type { Sample } from '../protocol.ts';

const SPAN_SECONDS_MIN = 300;
/** The distances between axis labels, in seconds. The labels show whole minutes. */
const TICK_SECONDS = [60, 120, 300, 600, 900, 1_800, 3_600];
const HEIGHT = 120;
const CHARTS = [
  { series: 'requests', title: 'Requests', unit: 'per second' },
  { series: 'latencyMs', title: 'Latency', unit: 'ms, mean' },
  { series: 'syncMs', title: 'Disk sync', unit: 'ms, 99th percentile' },
  { series: 'lockWaiters', title: 'Lock waits', unit: 'clients waiting' },
] as const;
const MINUTES = new Intl.DateTimeFormat('en-GB', { hour: '2-digit', minute: '2-digit' });
const ZONE = new Intl.DateTimeFormat('en-GB', { timeZoneName: 'short' });

export function Charts({ sample }: { readonly sample: Sample }): JSX.Element {
  const seconds = sample.requests.map((_, step) => (sample.fromMs + step * sample.stepMs) / 1_000);
  const zone = ZONE.formatToParts().find(({ type }) => type === 'timeZoneName')?.value;
  return (
    <>
      <div class="charts">
        {CHARTS.map(({ series, title, unit }) => (
          <Chart key={series} title={title} unit={unit} data={[seconds, [...sample[series]]]} />
        ))}
      </div>
      <p class="muted">
        Chart times are in {zone}.
        {sample.isPartial && ' Some data is missing: a member has restarted or is unreachable.'}
      </p>
    </>
  );
}

const numberText = (value: number): string => value.toLocaleString('en', { maximumFractionDigits: value < 10 ? 1 : 0 });

interface ChartProps {
  readonly title: string;
  readonly unit: string;
  readonly data: [number[], (number | null)[]];
}

function Chart({ title, unit, data }: ChartProps): JSX.Element {
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<UPlot | undefined>(undefined);
  useEffect(() => {
    const element = box.current;
    if (element === null) return undefined;
    const chart = new UPlot(optionsFor(element), data, element);
    const observer = new ResizeObserver(() => chart.setSize({ width: element.clientWidth, height: HEIGHT }));
    observer.observe(element);
    plot.current = chart;
    return () => {
      observer.disconnect();
      chart.destroy();
    };
  }, []);
  useEffect(() => plot.current?.setData(data), [data]);
  const now = data[1].at(-1) ?? null;
  return (
    <figure class="card chart">
      <figcaption>
        <span class="muted">{title}</span>
        <span>
          <strong>{now === null ? '-' : numberText(now)}</strong> <span class="muted">{unit}</span>
        </span>
      </figcaption>
      <div ref={box} aria-hidden="true" />
    </figure>
  );
}

function optionsFor(element: HTMLElement): UPlot.Options {
  // A canvas cannot use CSS variables. These functions run at each draw, so they follow a change of the theme.
  const style = getComputedStyle(element);
  const axis = { stroke: () => style.color, font: `12px ${style.fontFamily}`, ticks: { show: false }, gap: 4 };
  const grid = { stroke: () => style.borderTopColor, width: 1 };
  return {
    width: element.clientWidth,
    height: HEIGHT,
    padding: [8, 24, 0, 0],
    legend: { show: false },
    cursor: { show: false },
    scales: {
      x: { range: (_, from, to) => [Math.min(from, to - SPAN_SECONDS_MIN), to] },
      y: { range: (_, __, max) => [0, Math.max(max * 1.15, 1)] },
    },
    axes: [
      {
        ...axis,
        size: 20,
        space: 70,
        incrs: TICK_SECONDS,
        grid: { show: false },
        values: (_, ticks) => ticks.map((at) => MINUTES.format(at * 1_000)),
      },
      { ...axis, size: 44, space: 28, grid, values: (_, ticks) => ticks.map(numberText) },
    ],
    series: [
      {},
      { stroke: () => style.outlineColor, fill: 'rgb(59 116 217 / 12%)', width: 1.5, points: { show: false } },
    ],
  };
}
