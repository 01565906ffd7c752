/** Checks the arguments of admin calls, and converts protobuf messages to the SDK's plain values. */
import { formatId } from '../../common/format.ts';
import { invalid } from '../core/numbers.ts';

/** Identifies the member that sent a response, and its state at that moment. IDs have 16 hexadecimal digits. */
export interface ResponseHeader {
  readonly clusterId: string;
  readonly memberId: string;
  readonly revision: number;
  readonly raftTerm: number;
}

const ID_FIELDS = ['id', 'clusterId', 'memberId'] as const;
/** ID fields in which 0 means "none". */
const OPTIONAL_ID_FIELDS = ['leader', 'vote'] as const;

type Plain<T, Field = ''> = Field extends 'header'
  ? ResponseHeader
  : T extends bigint
    ? Field extends (typeof ID_FIELDS)[number]
      ? string
      : Field extends (typeof OPTIONAL_ID_FIELDS)[number]
        ? string | undefined
        : number
    : T extends Uint8Array
      ? Uint8Array
      : { [Name in keyof T]: Plain<T[Name], Name> };

/** Copies a message, converting 64-bit IDs to hexadecimal strings and other 64-bit integers to numbers. */
export function plain<Message>(message: Message): Plain<Message> {
  return convert(message, '') as Plain<Message>;
}

function convert(value: unknown, field: string): unknown {
  if (field === 'header') return convert(value ?? { clusterId: 0n, memberId: 0n, revision: 0n, raftTerm: 0n }, '');
  if (typeof value === 'bigint') {
    if (OPTIONAL_ID_FIELDS.some((name) => name === field)) return value === 0n ? undefined : formatId(value);
    return ID_FIELDS.some((name) => name === field) ? formatId(value) : Number(value);
  }
  if (value instanceof Uint8Array) return new Uint8Array(value);
  if (Array.isArray(value)) return value.map((item) => convert(item, ''));
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([name, item]) => [name, convert(item, name)]));
}

export function parseId(what: string, id: unknown): bigint {
  if (typeof id === 'string' && /^[0-9a-f]{1,16}$/i.test(id)) return BigInt(`0x${id}`);
  throw invalid(`${what} must be a string of 1 to 16 hexadecimal digits`, id);
}
