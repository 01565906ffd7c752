/** Builds the blocks of a screen, and makes the text in them safe to read. */
import { clientNameIn, formatBytes, formatDuration, oneLine, pageOf } from '../../ctl/inspect/index.ts';
import type { Action, Block, Cell, Filter, Notice, Route, Table, Text, Tone } from '../protocol.ts';
import type { Request } from './request.ts';

export const PAGE_ROWS = 50;
/** The refresh interval of the screens that search the keys for namespaces and names. */
export const LIST_REFRESH_MS = 5_000;
const TEXT_LENGTH_MAX = { usual: 600, long: 2_400 } as const;
/** Fields that hold parameters or a whole value, which must reach the page unchanged. */
const VERBATIM = new Set(['to', 'args', 'id', 'content', 'before']);

const FIRST_PAGE = 'First page';

export const NAMESPACE_FILTER: Filter = { name: 'namespace', label: 'Namespace', placeholder: 'all' };

export interface TableSpec<Row> {
  readonly title: string;
  readonly rows: readonly Row[];
  readonly id: (row: Row) => string | number;
  /** The columns by title. */
  readonly columns: Readonly<Record<string, (row: Row) => Cell | undefined>>;
  /** The text for a list without rows. A later page without rows has another. */
  readonly empty: string;
  readonly example?: string;
  readonly pages?: readonly Text[];
}

export function table<Row>({ title, rows, id, columns, empty, example, pages = [] }: TableSpec<Row>): Table {
  return {
    kind: 'table',
    title,
    columns: Object.keys(columns),
    rows: rows.map((row) => ({ id: String(id(row)), cells: Object.values(columns).map((of) => of(row) ?? null) })),
    empty: pages.some(({ text }) => text === FIRST_PAGE)
      ? { text: 'This page is empty.' }
      : { text: empty, ...(example !== undefined && { example }) },
    pages,
  };
}

/** Returns the links between pages. The parameter `name` selects a page, and `next` is its value for the next one. */
export function pageLinks(request: Request, next: string | number | undefined, name = 'from'): readonly Text[] {
  return [
    ...(request.text(name) === '' ? [] : [{ text: FIRST_PAGE, to: request.with({ [name]: '' }) }]),
    ...(next === undefined ? [] : [{ text: 'Next page', to: request.with({ [name]: String(next) }) }]),
  ];
}

/** Returns one page of a list that was read as a whole. */
export function paged<Row>(
  request: Request,
  all: readonly Row[],
  name = 'from',
): { rows: Row[]; pages: readonly Text[] } {
  const { rows, next } = pageOf(all, request.number(name, 0), PAGE_ROWS);
  return { rows, pages: pageLinks(request, next, name) };
}

export function facts(items: Readonly<Record<string, Cell | undefined>>): Block {
  return {
    kind: 'facts',
    items: Object.entries(items).flatMap(([label, cell]) => (cell === undefined ? [] : [[label, cell]])),
  };
}

export function notice(tone: Tone, title: string, ...lines: readonly Cell[]): Notice {
  return { kind: 'notice', tone, title, lines: lines.filter((line) => line !== '') };
}

/** Returns a warning if a list may be incomplete. `gap` is the reason. */
export function gapNotice(gap: string | undefined): readonly Notice[] {
  return gap === undefined
    ? []
    : [notice('neutral', `The list may be incomplete: ${gap}.`, 'Enter a namespace to list it.')];
}

/** Returns tabs that set the parameter `name` to the keys of `labels`. */
export function tabs(request: Request, name: string, current: string, labels: Readonly<Record<string, string>>): Block {
  const all = Object.entries(labels).map(([value, text]) => ({
    text,
    isCurrent: value === current,
    to: request.with({ [name]: value }),
  }));
  return { kind: 'tabs', label: name, tabs: all };
}

/** Shows a name or value that a user has chosen, optionally as a link. */
export function code(text: string | Uint8Array, to?: Route): Text {
  return { text: typeof text === 'string' ? text : formatBytes(text), isCode: true, to };
}

/** Links to the screen of a client. `label` may end with the time of a schedule's run. Null for a client without a name. */
export function clientLink(label: string | Uint8Array): Text | null {
  const name = Buffer.from(label).toString();
  if (name === '') return null;
  return code(label, { screen: 'client', name: clientNameIn(name) });
}

export function state(tone: Tone, text: string): Text {
  return { text, tone };
}

export function buttons(...actions: readonly (Action | false)[]): Cell {
  return { actions: actions.filter((action) => action !== false) };
}

export function duration(ms: number | undefined): string | undefined {
  return ms === undefined ? undefined : formatDuration(Math.max(0, ms));
}

/** Escapes control and bidirectional characters in all text of a response, and shortens long text. */
export function printable<Value>(value: Value, max: number = TEXT_LENGTH_MAX.usual): Value {
  if (typeof value === 'string') {
    const text = oneLine(value.slice(0, max));
    return (value.length > max ? `${text}...` : text) as Value;
  }
  if (Array.isArray(value)) return value.map((one) => printable(one)) as Value;
  if (typeof value !== 'object' || value === null) return value;
  const fieldMax = 'isLong' in value ? TEXT_LENGTH_MAX.long : max;
  const fields = Object.entries(value).map(([name, field]) => [
    name,
    VERBATIM.has(name) ? field : printable(field, fieldMax),
  ]);
  return Object.fromEntries(fields) as Value;
}
