/**
 * The text of a transaction, as etcdctl reads it: conditions, an empty line, what happens when all of them hold, an empty line, what
 * happens otherwise.
 *
 *   value("stock") = "3"
 *
 *   put stock 2
 *
 *   get stock
 */
import {
  cmp,
  type Condition,
  del,
  get,
  type LeaseId,
  leaseId,
  type Op,
  type Property,
  put,
  type Revision,
} from '@quorate/client';
import { hexId, idFrom } from '../connection/ids.js';
import { endOfPrefix } from '../connection/ranges.js';
import { misuse } from '../core/failure.js';
import { booleanFrom, wholeNumber } from '../core/given.js';

export interface TxnScript {
  readonly conditions: readonly Condition[];
  readonly success: readonly Op<unknown>[];
  readonly failure: readonly Op<unknown>[];
}

export function parseTxn(text: string): TxnScript {
  const unfinished = text.slice(text.lastIndexOf('\n') + 1);
  if (unfinished.trim() !== '') {
    throw misuse(`the input ends inside the line ${JSON.stringify(unfinished)}`, 'end the last line with a newline');
  }
  const parts: string[][] = [[]];
  for (const line of text.split(/\r?\n/)) {
    if (line.trim() !== '') parts.at(-1)?.push(line.trim());
    else parts.push([]);
  }
  const [conditions = [], success = [], failure = [], ...others] = parts;
  const extra = others.flat()[0];
  if (extra !== undefined) throw misuse(`a transaction has three parts, and ${JSON.stringify(extra)} comes after them`);
  if (success.length + failure.length === 0) {
    throw misuse('the transaction does nothing', 'its parts are divided by empty lines: conditions, then, else');
  }
  return { conditions: conditions.map(conditionFrom), success: success.map(opFrom), failure: failure.map(opFrom) };
}

const CONDITION =
  /^(\w+)\s*\(\s*("(?:[^"\\]|\\.)*"|[^\s")`]+)\s*\)\s*(=|!=|<|>)\s*("(?:[^"\\]|\\.)*"|'[^']*'|[^\s=<>!"'`]\S*)$/;

function conditionFrom(line: string): Condition {
  const [, target = '', key = '', relation = '', operand = ''] = CONDITION.exec(line) ?? [];
  const compared = cmp(unquoted(key));
  const text = unquoted(operand);
  switch (target) {
    case 'val':
    case 'value':
      return related(compared.value, relation, text);
    case 'ver':
    case 'version':
      return related(compared.version, relation, wholeNumber('a version', text));
    case 'c':
    case 'create':
      return related(compared.createRevision, relation, wholeNumber('a revision', text) as Revision);
    case 'm':
    case 'mod':
      return related(compared.modRevision, relation, wholeNumber('a revision', text) as Revision);
    case 'lease':
      return related(compared.lease, relation, /^0+$/.test(text) ? undefined : leaseFrom(text));
    default:
      throw misuse(`${JSON.stringify(line)} is no condition`, 'such as value("key") = "text" or mod("key") > "12"');
  }
}

function related<Operand>(property: Property<Operand>, relation: string, operand: Operand): Condition {
  if (relation === '=') return property.equals(operand);
  if (relation === '!=') return property.notEquals(operand);
  return relation === '<' ? property.lessThan(operand) : property.greaterThan(operand);
}

function opFrom(line: string): Op<unknown> {
  const words = wordsOf(line);
  const flags = new Map<string, string>();
  const plain = words.filter((word) => {
    const [, name, value = 'true'] = /^--([a-z-]+)(?:=(.*))?$/s.exec(word) ?? [];
    if (name !== undefined) flags.set(name, value);
    return name === undefined;
  });
  const op = operationOf(plain, flags);
  const [unknown] = flags.keys();
  if (op === undefined || unknown !== undefined) {
    const what = unknown === undefined ? JSON.stringify(line) : `--${unknown} in ${JSON.stringify(line)}`;
    throw misuse(`${what} is not understood`, 'put KEY VALUE [--lease=ID], get KEY [--prefix] or del KEY [--prefix]');
  }
  return op;
}

function operationOf(
  [verb, key = '', value, ...more]: readonly string[],
  flags: Map<string, string>,
): Op<unknown> | undefined {
  if (more.length > 0 || key === '') return undefined;
  if (verb === 'put') {
    const lease = flags.get('lease');
    flags.delete('lease');
    return value === undefined
      ? undefined
      : put(key, value, lease === undefined ? {} : { lease: leaseFrom(unquoted(lease)) });
  }
  // A value that is not a boolean stays in `flags`, so the line is refused.
  const isPrefix = booleanFrom(flags.get('prefix') ?? 'false');
  if (isPrefix === undefined || key.startsWith('-') || value?.startsWith('-') === true) return undefined;
  flags.delete('prefix');
  if (value !== undefined && isPrefix) return undefined;
  const end = isPrefix ? endOfPrefix(Buffer.from(key)) : value;
  if (verb === 'get') return end === undefined ? get(key) : get({ start: key, end });
  return verb === 'del' ? del(end === undefined ? key : { start: key, end }) : undefined;
}

function leaseFrom(text: string): LeaseId {
  return leaseId(hexId(idFrom('a lease', text)));
}

/** As in etcdctl, only a quote at the start of a word opens a string. Elsewhere it is part of the word. */
function wordsOf(line: string): readonly string[] {
  const words = line.match(/(?:"(?:[^"\\]|\\.)*"|'[^']*')(?![^ \t\f\r])|[^ \t\f\r]+/g) ?? [];
  return words.map((word) => {
    if (!/^["']/.test(word)) return word;
    if (/^(?:"(?:[^"\\]|\\.)*"|'[^']*')$/s.test(word)) return unquoted(word);
    throw misuse(`${JSON.stringify(line)} has a quoted string that does not end before a space or the line end`);
  });
}

function unquoted(text: string): string {
  const trimmed = text.trim();
  if (/^'.*'$/s.test(trimmed)) return trimmed.slice(1, -1);
  if (!trimmed.startsWith('"')) return trimmed;
  try {
    return String(JSON.parse(trimmed));
  } catch {
    throw misuse(`${trimmed} is no text in quotes`);
  }
}
