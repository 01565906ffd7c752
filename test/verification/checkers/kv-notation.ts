/**
 * A text notation for key-value histories, with one call per line. Calls are sequential unless a line gives times.
 *
 *   put a=x -> 2                           revision 2 in the header
 *   get a -> 2 [a=x@2]                     created at revision 2
 *   get a -> 9 [a=y@5/2/3]                 mod and create revision, version
 *   get a..d at 5 limit 1 -> 9 [a=x@2] of 2   count is 2, so there are more (override with `no more`)
 *   peek a -> 2 []                         serializable
 *   del a..d -> 4 del 2                    deleted two
 *   txn if mod(a)=2 & value(b)=x then put a=y; get a else - -> 5 yes ok; [a=y@5/2/2]
 *   compact 3 -> 5
 *   put a=x#7 -> 2                         attached to lease 7; `[a=x@2#7]` shows it
 *   end 7 -> 3 took a b                    the store ends lease 7, and deletes its keys
 *   put a=x -> ?                           indeterminate outcome
 *   put a=x -> NO_LEADER                   failed
 *   c2 15-40 get a -> 2 [a=x@2]            client 2, from 15 to 40 ms; else client 1, line n from 10n to 10n+5 ms
 *   first 10                               the revision of the empty store, if not 1
 *   final 3 [b=x@3] past [a=w@2]           what a member holds at the end
 *
 * One text describes several variants: `{2|3|4}` is 2 in the valid history, and 3 and 4 in the invalid ones.
 */
import { describe, expect, test } from 'vitest';
import type { FinalHistory } from './final-history.ts';
import type { Answer, Compare, KeyValue, OpAnswer, Operation, Outcome, TxnOp } from './operation.ts';
import { checkRevisionOrder, type RevisionOrderContext } from './revision-order.ts';

export interface Variants {
  /** The test title of the valid history. */
  readonly good: string;
  readonly history: string;
  /** Maps the test title of each invalid variant to a substring of its expected violation message. */
  readonly bad: Readonly<Record<string, string>>;
}

export interface Scenario extends RevisionOrderContext {
  readonly history: readonly Operation[];
}

export function describeVariants(theme: string, all: readonly Variants[]): void {
  const bad = all.flatMap(({ history, bad: variants }) =>
    Object.entries(variants).map(([why, violation], index) => ({ why, violation, text: variant(history, index + 1) })),
  );
  describe(`key-value history checker: ${theme}`, () => {
    test.each(all)('accepts: $good', ({ history }) => {
      expect(check(variant(history, 0))).toEqual([]);
    });
    test.each(bad)('reports a violation: $why', ({ text, violation }) => {
      expect(check(text)).toContainEqual(expect.stringContaining(violation));
    });
  });
}

export function parseKvHistory(text: string): Scenario {
  const history: Operation[] = [];
  let firstRevision: number | undefined;
  let finalHistory: FinalHistory | undefined;
  for (const line of text.split('\n').map((each) => each.trim())) {
    const [, first] = /^first (\d+)$/.exec(line) ?? [];
    const [, revision, current = '', past = ''] = /^final (\d+) \[(.*?)\](?: past \[(.*)\])?$/.exec(line) ?? [];
    if (first !== undefined) firstRevision = Number(first);
    else if (revision !== undefined) {
      finalHistory = { revision: Number(revision), current: keyValues(current), past: keyValues(past) };
    } else if (line !== '') history.push(operation(line, history.length));
  }
  return { history, firstRevision, finalHistory };
}

function check(text: string): readonly string[] {
  const { history, ...context } = parseKvHistory(text);
  return checkRevisionOrder(history, context);
}

function variant(text: string, index: number): string {
  return text.replaceAll(/\{([^{}]*)\}/g, (_, all: string) => {
    const choices = all.split('|');
    return choices[index] ?? choices[0] ?? '';
  });
}

function operation(line: string, place: number): Operation {
  const [, client = '1', start, end, text = '', outcome = ''] = matched(
    /^(?:c(\d+) )?(?:(\d+)-(\d+) )?(.+?) -> (.+)$/,
    line,
  );
  const call = callFrom(text);
  const times = { startMs: Number(start ?? place * 10), endMs: Number(end ?? place * 10 + 5) };
  return { client: Number(client), member: 'm1', call, outcome: outcomeFrom(call, outcome), ...times };
}

function callFrom(text: string): Operation['call'] {
  if (text.startsWith('end ')) return { kind: 'leaseEnd', lease: text.slice('end '.length) };
  if (text.startsWith('compact ')) return { kind: 'compact', revision: Number(text.slice('compact '.length)) };
  if (text.startsWith('txn ')) {
    const [, guards = '', success = '', failure = ''] = matched(/^txn (?:if (.+?) )?then (.+?) else (.+)$/, text);
    const compares = guards === '' ? [] : guards.split(' & ').map(compareFrom);
    return { kind: 'txn', compares, success: opsFrom(success), failure: opsFrom(failure) };
  }
  const op = opFrom(text);
  if (op.kind !== 'range') return op;
  return { ...op, read: text.startsWith('peek') ? 'serializable' : 'linearizable' };
}

function opsFrom(text: string): readonly TxnOp[] {
  return text === '-' ? [] : text.split('; ').map(opFrom);
}

function opFrom(text: string): TxnOp {
  const [, put, value = '', lease] = /^put (\w+)=(\w+)(?:#(\d+))?$/.exec(text) ?? [];
  if (put !== undefined) return { kind: 'put', key: put, value, ...hangingOn(lease) };
  const [, verb, key = '', rangeEnd, revision = 0, limit = 0] = matched(
    /^(get|peek|del) (\w+)(?:\.\.(\w+))?(?: at (\d+))?(?: limit (\d+))?$/,
    text,
  );
  const interval = rangeEnd === undefined ? { key } : { key, rangeEnd };
  if (verb === 'del') return { kind: 'deleteRange', ...interval };
  return { kind: 'range', ...interval, revision: Number(revision), limit: Number(limit) };
}

function compareFrom(text: string): Compare {
  const [, target, key = '', sign, operand = ''] = matched(/^(\w+)\((\w+)\)([=<>])(\w+)$/, text);
  if (target === 'value') return { key, target, is: 'equal', operand };
  if (target !== 'mod' && target !== 'create' && target !== 'version') throw new Error(`not a target: ${text}`);
  return { key, target, is: sign === '=' ? 'equal' : sign === '>' ? 'greater' : 'less', operand: Number(operand) };
}

function outcomeFrom(call: Operation['call'], text: string): Outcome {
  if (text === '?') return { kind: 'unknown', code: 'OUTCOME_UNKNOWN' };
  if (/^[A-Z_]+$/.test(text)) return { kind: 'failed', code: text };
  const [, revision, rest = ''] = matched(/^(\d+)(?: (.+))?$/, text);
  return { kind: 'ok', revision: Number(revision), answer: answerFrom(call, rest) };
}

function answerFrom(call: Operation['call'], text: string): Answer {
  if (call.kind === 'leaseEnd') {
    const keys = text === '' ? [] : text.slice('took '.length).split(' ');
    return { kind: 'leaseEnd', keys };
  }
  if (text === '' && call.kind === 'compact') return { kind: 'compact' };
  if (call.kind !== 'txn') return opAnswerFrom(text);
  const [, branch, results] = matched(/^(yes|no)(?: (.+))?$/, text);
  return { kind: 'txn', succeeded: branch === 'yes', results: results?.split('; ').map(opAnswerFrom) ?? [] };
}

function opAnswerFrom(text: string): OpAnswer {
  if (text === '' || text === 'ok') return { kind: 'put' };
  const [, deleted] = /^del (\d+)$/.exec(text) ?? [];
  if (deleted !== undefined) return { kind: 'deleteRange', deleted: Number(deleted) };
  const [, shown = '', total, no] = matched(/^\[(.*)\](?: of (\d+))?(?: (no )?more)?$/, text);
  const kvs = keyValues(shown);
  const count = Number(total ?? kvs.length);
  return { kind: 'range', kvs, count, more: no === undefined && (count > kvs.length || text.endsWith(' more')) };
}

function keyValues(text: string): readonly KeyValue[] {
  return text
    .split(' ')
    .filter((each) => each !== '')
    .map(keyValue);
}

function keyValue(text: string): KeyValue {
  const [, key = '', value = '', mod, create = mod, version = 1, lease] = matched(
    /^(\w+)=(\w+)@(\d+)(?:\/(\d+)\/(\d+))?(?:#(\d+))?$/,
    text,
  );
  return {
    key,
    value,
    createRevision: Number(create),
    modRevision: Number(mod),
    version: Number(version),
    ...hangingOn(lease),
  };
}

function hangingOn(lease: string | undefined): { readonly lease?: string } {
  return lease === undefined ? {} : { lease };
}

function matched(pattern: RegExp, text: string): readonly (string | undefined)[] {
  const found = pattern.exec(text);
  if (found === null) throw new Error(`invalid history notation: ${text}`);
  return found;
}
