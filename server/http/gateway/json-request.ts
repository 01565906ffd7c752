/**
 * Converts a JSON gateway request to an encoded protobuf message. As in etcd, field names may be the .proto names or
 * camelCase, unknown fields are ignored, and bytes are base64. Unlike in etcd, a misspelled field is refused. A 64-bit
 * integer may be a string or a number and keeps all its digits, because some clients send IDs back as JSON numbers.
 */
import {
  type DescField,
  type DescMessage,
  fromJson,
  type JsonObject,
  type JsonValue,
  ScalarType,
  toBinary,
} from '@bufbuild/protobuf';
import leven from 'leven';
import { messageOf } from '../../lib/quorate-error.ts';
import { HeapAccount } from '../../lib/heap-account.ts';
import { assertRoomToParse } from '../json-room.ts';

/** The JSON request is invalid, and was not executed. */
export class BadJson extends Error {
  override readonly name = 'BadJson';
}

/** Matches the strings and numbers in valid JSON. Strings are matched so that digits inside them are skipped. */
const TOKENS = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;
/** Matches an integer that may be too large for a JavaScript number. */
const LONG_INTEGER = /^-?\d{16,}$/;
/** Matches a number of 15 or 16 digits in scientific notation. Lua uses that notation from 15 digits, and keeps only 14. */
const SCIENTIFIC = /^\d(?:\.(\d+))?e\+?0?(1[45])$/i;
/** Matches all JSON that contains a LONG_INTEGER or SCIENTIFIC number. */
const LONG_NUMBER_HINT = /\d(?:\d{15}|[eE]\+?0?1[45]\b)/;
const REVISION_FIELD = /(^|_)rev(ision)?$/;
/** The key of the object that carries a long number's text through JSON.parse. No real field has this name. */
const DIGITS = '#';

/**
 * Messages nested deeper than this are dropped. Only transactions can nest so deeply, and the KV service rejects them
 * at a much lower depth, with an error that names its limit.
 */
const DEPTH_MAX = 50;

/** The number of characters, apart from case and separators, in which a misspelled name differs from its field. */
const TYPOS_MAX = 1;
const QUOTED_LENGTH_MAX = 100;

/** Converts JSON to an encoded message. An empty text is an empty message. Throws BadJson or TOO_MANY_REQUESTS. */
export function messageFromJson(type: DescMessage, text: string, heap = new HeapAccount()): Uint8Array {
  assertRoomToParse(text, heap);
  try {
    return toBinary(type, fromJson(type, text.trim() === '' ? {} : knownFields(type, parse(text))));
  } catch (error) {
    throw new BadJson(messageOf(error), { cause: error });
  }
}

/** The library `lossless-json` would take 30 times as long for a large value, and 30 bytes of heap per character. */
function parse(text: string): JsonValue {
  const json = JSON.parse(text) as JsonValue;
  if (!LONG_NUMBER_HINT.test(text)) return json;
  const exact = text.replace(TOKENS, (token) =>
    LONG_INTEGER.test(token) || isRounded(token) ? `{"${DIGITS}":"${token}"}` : token,
  );
  return JSON.parse(exact) as JsonValue;
}

/** Returns whether a long number lacks its last digits, as 1.2345678901234e+14 does. */
function isRounded(text: string): boolean {
  const [, fraction = '', exponent = '0'] = SCIENTIFIC.exec(text) ?? [];
  return fraction.length < Number(exponent);
}

/** With a rounded revision, a watch would skip or repeat events, and a compaction would delete other history. */
function refuseRoundedRevision({ name }: DescField, text: string): void {
  if (!isRounded(text) || !REVISION_FIELD.test(name)) return;
  throw new BadJson(`${name}: ${text} is a rounded revision: send all of its digits, as a string`);
}

function knownFields(type: DescMessage, json: JsonValue, depth = 0): JsonValue {
  if (!isObject(json)) return json;
  if (depth > DEPTH_MAX) return {};
  const known: JsonObject = {};
  const unknown: string[] = [];
  for (const [name, value] of Object.entries(json)) {
    const field = type.fields.find((one) => one.name === name || one.jsonName === name);
    if (field === undefined) unknown.push(name);
    // A null field is treated as absent.
    else if (value !== null) known[name] = normalizeField(field, value, depth);
  }
  if (unknown.length > 0) refuseMisspellings(type, known, unknown);
  return known;
}

/** Throws if an unknown name resembles an absent field. Without `compare`, for example, a transaction always writes. */
function refuseMisspellings(type: DescMessage, known: JsonObject, unknown: readonly string[]): void {
  const absent = type.fields
    .filter(({ name, jsonName }) => !(name in known || jsonName in known))
    .map(({ name }) => ({ name, letters: lettersOf(name) }));
  for (const given of unknown) {
    const letters = lettersOf(given);
    const meant = absent.find(
      (field) =>
        Math.abs(field.letters.length - letters.length) <= TYPOS_MAX && leven(field.letters, letters) <= TYPOS_MAX,
    );
    if (meant !== undefined)
      throw new BadJson(
        `${type.name} has no field "${given.slice(0, QUOTED_LENGTH_MAX)}": write "${meant.name}", or remove it`,
      );
  }
}

/** Returns a field name in lowercase and without separators. */
function lettersOf(name: string): string {
  return name.toLowerCase().replaceAll(/[-_.\s]/g, '');
}

function normalizeField(field: DescField, value: JsonValue, depth: number): JsonValue {
  if (Array.isArray(value) && field.fieldKind === 'list') return value.map((one) => oneValue(field, one, depth));
  return oneValue(field, value, depth);
}

function oneValue(field: DescField, value: JsonValue, depth: number): JsonValue {
  if (field.message !== undefined) return knownFields(field.message, value, depth + 1);
  if (field.enum !== undefined && typeof value === 'string' && !field.enum.values.some(({ name }) => name === value))
    throw new BadJson(
      `${field.name}: "${value}" is not one of ${field.enum.values.map(({ name }) => name).join(', ')}`,
    );
  if (field.scalar === ScalarType.BYTES && typeof value === 'number')
    throw new BadJson(`${field.name}: ${value} must be a string in base64`);
  if (typeof value === 'string') refuseRoundedRevision(field, value);
  if (!isObject(value)) return value;
  const { [DIGITS]: digits } = value;
  if (typeof digits !== 'string') return value;
  // Reject a long JSON number in a string or bytes field, where its digits would pass as text or base64.
  if (field.scalar === ScalarType.BYTES || field.scalar === ScalarType.STRING)
    throw new BadJson(`${field.name}: ${digits} must be a string`);
  refuseRoundedRevision(field, digits);
  return isRounded(digits) ? Number(digits) : digits;
}

function isObject(value: JsonValue): value is JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
