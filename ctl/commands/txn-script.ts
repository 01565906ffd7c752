/**
 * Parses transaction scripts in etcdctl's format. Empty lines separate three parts: the conditions, the requests to run
 * if all conditions hold, and the requests to run otherwise.
 */
import { cmp, type Condition, type Op, type Property, type Revision } from '../../client/index.ts';
import { decodeSavedText } from '../../common/saved-text.ts';
import { Failure, usageError } from '../core/failure.ts';
import { wholeNumber } from '../core/options.ts';
import { parseLease, parseRequest, requireKey } from './txn-request.ts';
import { DOUBLE_QUOTED, unquote } from './txn-strings.ts';

export interface TxnScript {
  readonly conditions: readonly Condition[];
  readonly success: readonly Op<unknown>[];
  readonly failure: readonly Op<unknown>[];
}

interface Line {
  readonly number: number;
  readonly text: string;
}

/** An error message quotes at most this many characters of a line. */
const QUOTED_LINE_MAX = 200;
/** The highest value of `--max-txn-ops` that a member accepts. */
const PART_LINES_MAX = 65_536;

/** Matches the outer white space that etcdctl (Go) trims from a line. `String.trim` differs in U+0085 and U+FEFF. */
const OUTER_SPACE = /^\p{White_Space}+|(?<!\p{White_Space})\p{White_Space}+$/gu;

/** Parses a script in UTF-8 or UTF-16. Throws a usage Failure that names the invalid line. */
export function parseTxn(input: Uint8Array): TxnScript {
  const parts: Line[][] = [[]];
  for (const line of splitLines(decode(input))) {
    if (line.text === '') parts.push([]);
    else parts.at(-1)?.push(line);
  }
  const [conditions = [], success = [], failure = [], ...others] = parts;
  const extra = others.flat()[0];
  if (extra !== undefined) throw lineFailure(extra, 'a transaction has only three parts, and each empty line ends one');
  // An unset shell variable in place of the condition leaves an empty line, which moves the requests to the third part.
  const [unreachable] = conditions.length + success.length === 0 ? failure : [];
  if (unreachable !== undefined)
    throw lineFailure(unreachable, 'this request never runs', 'empty lines separate conditions, then and else');
  const script = {
    conditions: parseLines(conditions, conditionFrom),
    success: parseLines(success, parseRequest),
    failure: parseLines(failure, parseRequest),
  };
  // A script without requests may have been cut off. Accept it only if an empty line ends each of its three parts.
  if (success.length + failure.length === 0 && others.length < 2) {
    throw usageError('the transaction does nothing', 'empty lines separate its parts: conditions, then, else');
  }
  return script;
}

function decode(input: Uint8Array): string {
  try {
    return decodeSavedText(input);
  } catch (error) {
    const line = splitLines(decodeSavedText(input, 'replace')).find(({ text }) => text.includes('\ufffd'));
    if (line === undefined) throw error;
    throw lineFailure(line, 'the script is neither UTF-8 nor UTF-16', String.raw`write other bytes as "\xff"`);
  }
}

function splitLines(script: string): readonly Line[] {
  return script.split('\n').map((text, index) => ({ number: index + 1, text: text.replace(OUTER_SPACE, '') }));
}

function parseLines<Parsed>(lines: readonly Line[], parse: (text: string) => Parsed): readonly Parsed[] {
  if (lines.length > PART_LINES_MAX)
    throw usageError(`a part of the transaction has ${lines.length} lines, and the limit is ${PART_LINES_MAX}`);
  return lines.map((line) => {
    try {
      return parse(line.text);
    } catch (error) {
      throw error instanceof Failure ? lineFailure(line, error.message, error.hint) : error;
    }
  });
}

function lineFailure({ number, text }: Line, reason: string, hint?: string): Failure {
  const shown = text.length > QUOTED_LINE_MAX ? `${text.slice(0, QUOTED_LINE_MAX)}...` : text;
  return usageError(`line ${number}, ${JSON.stringify(shown)}: ${reason}`, hint);
}

const QUOTED = `${DOUBLE_QUOTED}|\`[^\`]*\``;
const CONDITION = new RegExp(String.raw`^(\w+)\s*\(\s*(${QUOTED}|[^\s")]+)\s*\)\s*([=!<>]+)\s*(.*)$`, 's');
/**
 * Matches a condition's operand: one quoted string, or unquoted text. Unquoted text must not start with a separate
 * operator, so that the typo `> = 1` is rejected instead of comparing with "= 1".
 */
const OPERAND = new RegExp(String.raw`^(?:${QUOTED}|'(?:[^']|'(?=\S))*'|(?!["'\x60]|[=!<>]+[\s"]).+)$`, 's');

function conditionFrom(line: string): Condition {
  const [, target, key = '', relation = '', operand = ''] = CONDITION.exec(line) ?? [];
  if (!OPERAND.test(operand))
    throw usageError('expected a condition, such as value("key") = "text" or mod("key") > "12"');
  if (!['=', '!=', '<', '>'].includes(relation))
    throw usageError(`the operator must be =, !=, < or >, not ${relation}`);
  const compared = cmp(requireKey(unquote(key)));
  const bytes = unquote(operand);
  const text = bytes.toString();
  switch (target) {
    case 'val':
    case 'value':
      return related(compared.value, relation, bytes);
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
      return related(compared.lease, relation, parseLease(text));
    default:
      throw usageError('a condition compares value, version, create, mod or lease');
  }
}

function related<Operand>(property: Property<Operand>, relation: string, operand: Operand): Condition {
  if (relation === '=') return property.equals(operand);
  if (relation === '!=') return property.notEquals(operand);
  return relation === '<' ? property.lessThan(operand) : property.greaterThan(operand);
}
