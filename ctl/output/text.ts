/** Escapes and formats user data, so that it cannot control the terminal or imitate another column or line. */
import { isUtf8 } from 'node:buffer';
import { escaped, escapeJson } from '../../common/control-characters.ts';

/** Returns JSON that also escapes C1 controls and bidirectional characters, which `JSON.stringify` leaves raw. */
export function jsonText(value: unknown, indent?: number): string {
  return escapeJson(JSON.stringify(value, undefined, indent));
}

/** Decodes UTF-8. Returns undefined for invalid input. */
export function tryDecodeUtf8(bytes: Uint8Array): string | undefined {
  return isUtf8(bytes) ? Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString() : undefined;
}

/** Formats bytes as text. If they are not valid UTF-8, all but printable ASCII is escaped as `\xNN`. */
export function formatBytes(bytes: Uint8Array): string {
  return (
    tryDecodeUtf8(bytes) ??
    Buffer.from(bytes)
      .toString('latin1')
      .replace(/[^ -~]/g, escaped)
  );
}

/** Encodes a key or lock name as a parameter of the console. Text stays readable; `%` and the bytes of other names become `%XX`. */
export function encodeName(bytes: Uint8Array): string {
  const percent = (byte: string): string => `%${byte.charCodeAt(0).toString(16).padStart(2, '0')}`;
  return (
    tryDecodeUtf8(bytes)?.replaceAll('%', percent) ??
    Buffer.from(bytes)
      .toString('latin1')
      .replace(/[^ -$&-~]/g, percent)
  );
}

/** Converts bytes for JSON as the SDK does: a string for valid UTF-8, otherwise `{ base64 }`. */
export function jsonBytes(bytes: Uint8Array): string | { readonly base64: string } {
  return tryDecodeUtf8(bytes) ?? { base64: Buffer.from(bytes).toString('base64') };
}

const sizes = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];

export function formatSize(bytes: number): string {
  const power = Math.min(sizes.length - 1, bytes < 1 ? 0 : Math.floor(Math.log2(bytes) / 10));
  const value = bytes / 1_024 ** power;
  return `${power === 0 || value >= 100 ? Math.round(value) : value.toFixed(1)} ${sizes[power]}`;
}

export function pluralize(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`;
}
