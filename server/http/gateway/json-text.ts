/**
 * Converts an encoded protobuf response to JSON in etcd's format: .proto field names, 64-bit integers as strings, bytes
 * in base64, and default values omitted. It produces the text in pieces, so that a large response does not block the
 * event loop.
 */
import { type DescField, type DescMessage, ScalarType } from '@bufbuild/protobuf';
import { BinaryReader } from '@bufbuild/protobuf/wire';

/** The characters of JSON produced between two yields to the event loop. This takes well under a millisecond. */
export const PIECE = 64 * 1024;

/** How to write one field of a message as JSON. */
interface FieldText {
  /** The quoted field name and colon, such as `"key":`. */
  readonly label: string;
  readonly isList: boolean;
  /** The JSON text of the default value, which is omitted. Undefined if the field is always written. */
  readonly skipped: string | undefined;
  /** Reads a scalar or enum value and returns its JSON text. Undefined for a nested message. */
  readonly read: ((reader: BinaryReader) => string) | undefined;
  readonly message: DescMessage | undefined;
}

type MessageText = ReadonlyMap<number, FieldText>;

/** The state of one message on the stack of messages being written. */
interface Frame {
  readonly fields: MessageText;
  /** The offset at which the message's encoded bytes end. */
  readonly end: number;
  /** The number of the repeated field whose JSON array is open, or 0 if none is. */
  list: number;
  isEmpty: boolean;
}

const known = new Map<DescMessage, MessageText>();

export class JsonText {
  readonly #reader: BinaryReader;
  readonly #frames: Frame[] = [];
  #text = '{';

  constructor(type: DescMessage, bytes: Uint8Array) {
    this.#reader = new BinaryReader(bytes);
    this.#open(type, bytes.length);
  }

  get isDone(): boolean {
    return this.#frames.length === 0;
  }

  /** Returns the next `length` or so characters of JSON (a long value is not split), or undefined at the end. */
  next(length: number): string | undefined {
    for (let frame = this.#frames.at(-1); frame !== undefined; frame = this.#frames.at(-1)) {
      if (this.#text.length >= length) break;
      if (this.#reader.pos < frame.end) this.#field(frame);
      else this.#close(frame);
    }
    const text = this.#text;
    this.#text = '';
    return text === '' ? undefined : text;
  }

  #open(type: DescMessage, end: number): void {
    this.#frames.push({ fields: messageTextFor(type), end, list: 0, isEmpty: true });
  }

  #close(frame: Frame): void {
    this.#text += frame.list === 0 ? '}' : ']}';
    this.#frames.pop();
  }

  #field(frame: Frame): void {
    const reader = this.#reader;
    const [number, wireType] = reader.tag();
    const field = frame.fields.get(number);
    if (field === undefined) {
      reader.skip(wireType, number);
      return;
    }
    const value = field.read?.(reader);
    if (value !== undefined && value === field.skipped) return;
    this.#label(frame, number, field);
    if (value !== undefined) this.#text += value;
    if (field.message === undefined) return;
    const length = reader.uint32();
    this.#text += '{';
    this.#open(field.message, reader.pos + length);
  }

  #label(frame: Frame, number: number, { label, isList }: FieldText): void {
    if (isList && frame.list === number) {
      this.#text += ',';
      return;
    }
    if (frame.list !== 0) this.#text += ']';
    if (!frame.isEmpty) this.#text += ',';
    this.#text += isList ? `${label}[` : label;
    frame.list = isList ? number : 0;
    frame.isEmpty = false;
  }
}

function messageTextFor(type: DescMessage): MessageText {
  const text = known.get(type) ?? new Map(type.fields.map((field) => [field.number, fieldText(field)]));
  known.set(type, text);
  return text;
}

function fieldText(field: DescField): FieldText {
  const isList = field.fieldKind === 'list';
  const { read, zero } = valueText(field);
  return {
    label: `${JSON.stringify(field.name)}:`,
    isList,
    skipped: isList || field.oneof !== undefined || field.proto.proto3Optional ? undefined : zero,
    read,
    message: field.message,
  };
}

interface ValueText {
  readonly read?: (reader: BinaryReader) => string;
  readonly zero?: string;
}

function valueText(field: DescField): ValueText {
  const { message, enum: names, scalar } = field;
  if (message !== undefined) return {};
  if (names !== undefined) {
    const nameOf = (number: number): string => {
      const name = names.values.find((value) => value.number === number)?.name;
      return name === undefined ? String(number) : `"${name}"`;
    };
    return { read: (reader) => nameOf(reader.int32()), zero: nameOf(0) };
  }
  const text = scalar === undefined ? undefined : scalars[scalar];
  if (text === undefined) throw new Error(`${field.parent.typeName}.${field.name}: no text for values of its type`);
  return text;
}

/** The JSON conversions for the scalar types that occur in etcd's responses. */
const scalars: Partial<Record<ScalarType, ValueText>> = {
  [ScalarType.INT64]: { read: (reader) => `"${reader.int64()}"`, zero: '"0"' },
  [ScalarType.SINT64]: { read: (reader) => `"${reader.sint64()}"`, zero: '"0"' },
  [ScalarType.UINT64]: { read: (reader) => `"${reader.uint64()}"`, zero: '"0"' },
  [ScalarType.UINT32]: { read: (reader) => String(reader.uint32()), zero: '0' },
  [ScalarType.BOOL]: { read: (reader) => String(reader.bool()), zero: 'false' },
  [ScalarType.STRING]: { read: (reader) => JSON.stringify(reader.string()), zero: '""' },
  [ScalarType.BYTES]: { read: (reader) => `"${base64(reader.bytes())}"`, zero: '""' },
};

function base64({ buffer, byteOffset, byteLength }: Uint8Array): string {
  return Buffer.from(buffer, byteOffset, byteLength).toString('base64');
}
