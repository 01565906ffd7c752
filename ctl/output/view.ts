/** A command's result in each output format. */
import type { Exit } from '../core/exit.ts';
import { type Column, grid } from './grid.ts';

export interface View {
  /** For `-o json`. Field names follow the SDK, and IDs are hexadecimal. */
  readonly json: unknown;
  /** For `-o table`, without a trailing newline. An empty string prints nothing. */
  readonly text: () => string;
  /** For `-o raw`: the bare value, or one name per line for a list. */
  readonly raw: () => string | Uint8Array;
  /** For `-o jsonl`: the items of a list, printed one per line. */
  readonly items?: readonly unknown[];
  /** A remark for stderr. The JSON formats omit it. */
  readonly note?: string | undefined;
  /** The exit status after the result is printed. Default: `done`. */
  readonly exit?: Exit;
}

export interface ListDeps<Row> extends Pick<View, 'note' | 'exit'> {
  readonly rows: readonly Row[];
  readonly columns: readonly Column<Row>[];
  /** Returns a row's line for `-o raw`. */
  readonly raw: (row: Row) => string | Uint8Array;
  /** Converts a row for the JSON formats. Default: the row itself. */
  readonly json?: (row: Row) => unknown;
  /** The note to print if there are no rows. */
  readonly none?: string;
  /** Wraps the rows in the JSON document. Default: a bare array. */
  readonly document?: (items: readonly unknown[]) => unknown;
}

export function listView<Row>({ rows, columns, raw, json, none, document, note, exit = 'done' }: ListDeps<Row>): View {
  const items = json === undefined ? rows : rows.map(json);
  return {
    json: document?.(items) ?? items,
    text: () => (rows.length === 0 ? '' : grid(columns, rows)),
    raw: () => rawLines(rows.map(raw)),
    items,
    note: rows.length === 0 ? none : note,
    exit,
  };
}

const LINE_END = Buffer.from('\n');

/** Terminates each item with a newline, without escaping any bytes. */
export function rawLines(items: readonly (string | Uint8Array)[]): Uint8Array {
  return Buffer.concat(items.flatMap((item) => [typeof item === 'string' ? Buffer.from(item) : item, LINE_END]));
}

/** Creates the view for a one-line confirmation. */
export function doneView(text: string, json: object, raw = ''): View {
  return { json, text: () => text, raw: () => (raw === '' ? '' : `${raw}\n`) };
}
