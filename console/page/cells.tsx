/** Renders the small parts of a screen: text, states, times and the buttons of actions. */
import { createContext, type JSX } from 'preact';
import { useContext, useEffect, useState } from 'preact/hooks';
import type { Action, Cell, Text, Tone } from '../protocol.ts';
import { hrefOf } from './routes.ts';

export interface PageContext {
  /** How far the member's clock is ahead of this machine's. */
  readonly aheadMs: number;
  /** Why the actions are disabled for now, or undefined if they are not. */
  readonly refusal: string | undefined;
  readonly ask: (action: Action) => void;
}

export const Page = createContext<PageContext>({ aheadMs: 0, refusal: undefined, ask: () => undefined });

/** Each tone has its own shape, so that no state is shown by colour alone. */
export const ICONS: Readonly<Record<Tone, string>> = {
  good: 'M3 8.5l3.5 3.5L13 4.5',
  neutral: 'M8 5a3 3 0 1 0 .01 0z',
  warning: 'M8 2l6.5 11.5h-13zM8 6.5v3M8 11.4v.1',
  critical: 'M4 4l8 8M12 4l-8 8',
};

export function Icon({ tone }: { readonly tone: Tone }): JSX.Element {
  return (
    <svg class={`icon ${tone}`} viewBox="0 0 16 16" aria-hidden="true">
      <path d={ICONS[tone]} />
    </svg>
  );
}

export function TextView({ text, to, tone, isCode }: Text): JSX.Element {
  const content = isCode === true ? <code>{text === '' ? '""' : text}</code> : text;
  if (to !== undefined) return <a href={hrefOf(to)}>{content}</a>;
  if (tone === undefined) return <>{content}</>;
  return (
    <span class="state">
      <Icon tone={tone} />
      {content}
    </span>
  );
}

export function CellView({ cell }: { readonly cell: Cell }): JSX.Element {
  if (cell === null) return <span class="muted">-</span>;
  if (typeof cell === 'string') return <>{cell}</>;
  if (typeof cell === 'number') return <>{cell.toLocaleString('en')}</>;
  if ('actions' in cell) return <Buttons actions={cell.actions} />;
  return 'at' in cell ? <Time at={cell.at} /> : <TextView {...cell} />;
}

/** A disabled button stays focusable and opens its dialog, which names the reason. A phone cannot show a tooltip. */
export function Buttons({ actions }: { readonly actions: readonly Action[] }): JSX.Element {
  const { refusal, ask } = useContext(Page);
  return (
    <span class="buttons">
      {actions.map((action) => (
        <button
          key={action.name}
          type="button"
          aria-disabled={refusal !== undefined}
          title={refusal}
          onClick={() => ask(action)}
        >
          {action.label}
        </button>
      ))}
    </span>
  );
}

/** Returns this machine's time, and renders the component again every second. */
export function useNow(): number {
  const [, setTicks] = useState(0);
  useEffect(() => {
    const timer = setInterval(() => setTicks((ticks) => ticks + 1), 1_000);
    return () => clearInterval(timer);
  }, []);
  return Date.now();
}

const UNITS = [
  ['d', 86_400],
  ['h', 3_600],
  ['m', 60],
] as const;

export function spanText(ms: number): string {
  const seconds = Math.round(Math.abs(ms) / 1_000);
  const [unit, size] = UNITS.find(([, each]) => seconds >= 2 * each) ?? ['s', 1];
  return `${Math.floor(seconds / size)}${unit}`;
}

export function clockText(at: number): string {
  return new Date(at).toLocaleTimeString('en-GB');
}

/** Returns the browser's time zone at this time, such as UTC or GMT+9. */
export function zoneText(at: number): string {
  return new Date(at).toLocaleTimeString('en-GB', { timeZoneName: 'short' }).replace(/^\S+\s/, '');
}

/** Formats a time with its zone, and with its date if `isFar`. */
export function timeText(at: number, isFar = false): string {
  return `${isFar ? new Date(at).toLocaleString('sv-SE') : clockText(at)} ${zoneText(at)}`;
}

/** Shows the parts of a text between backticks as code. */
export function Prose({ text }: { readonly text: string }): JSX.Element {
  return (
    <>{text.split(/`([^`]+)`/).map((part, place) => (place % 2 === 0 ? part : <code key={place}>{part}</code>))}</>
  );
}

function Time({ at }: { readonly at: number }): JSX.Element {
  const agoMs = useNow() + useContext(Page).aheadMs - at;
  const date = new Date(at);
  const exact = timeText(at, Math.abs(agoMs) >= 43_200_000);
  return (
    <time dateTime={date.toJSON() ?? undefined}>
      {exact} <span class="muted">{agoMs < -500 ? `in ${spanText(agoMs)}` : `${spanText(agoMs)} ago`}</span>
    </time>
  );
}
