/**
 * Decompresses what both engines store. The packages for it allocate the output anew for each block, of which a start reads tens of
 * thousands.
 */
import { malformedBlock } from './corruption.js';

/** The kinds of elements: bytes as they are, or a copy of earlier output with its distance in one, two or four bytes. */
const LITERAL = 0;
const SHORT_COPY = 1;
const COPY = 2;
const COPY_BYTES = 3;
/** Lengths from here on stand in the bytes behind the tag. */
const LONG_LITERAL = 60;
/** From here on, one call that copies memory is faster than a loop. */
const LOOP_BYTES_MAX = 128;

/** `input`: intact, without the length in front of it, for which `output` has room. */
export function uncompress(input: Buffer, output: Buffer): void {
  let at = 0;
  let to = 0;
  while (at < input.length) {
    const tag = input[at] ?? 0;
    const kind = tag & 3;
    let length = tag >>> 2;
    at += 1;
    if (kind === LITERAL) {
      if (length >= LONG_LITERAL) {
        const bytes = length - LONG_LITERAL + 1;
        if (at + bytes > input.length) throw malformedBlock('it ends inside a Snappy literal');
        length = input.readUIntLE(at, bytes);
        at += bytes;
      }
      length += 1;
      if (at + length > input.length) throw malformedBlock('it ends inside a Snappy literal');
      if (length > LOOP_BYTES_MAX) input.copy(output, to, at, at + length);
      else for (let place = 0; place < length; place += 1) output[to + place] = input[at + place] ?? 0;
      at += length;
    } else {
      let distance = input[at] ?? 0;
      at += 1;
      if (kind === SHORT_COPY) {
        distance += (tag >>> 5) << 8;
        length = (length & 7) + 4;
      } else {
        for (let place = 1; place < (kind === COPY ? 2 : 4); place += 1, at += 1)
          distance += (input[at] ?? 0) << (8 * place);
        length += 1;
      }
      // One element copies 64 bytes at most, and what repeats for longer is many equal ones.
      for (const each = length; kind === COPY && isRepeated(input, at); at += COPY_BYTES) length += each;
      if (distance < 1 || distance > to) throw malformedBlock(`a Snappy copy at byte ${to} has offset ${distance}`);
      copyWithin(output, to, distance, length);
    }
    to += length;
  }
  if (to !== output.length) throw malformedBlock(`it decompresses to ${to} bytes, not ${output.length}`);
}

/** Whether the copy that ends at `at` comes once more. */
function isRepeated(input: Buffer, at: number): boolean {
  for (let place = at; place < at + COPY_BYTES; place += 1) {
    if (input[place] !== input[place - COPY_BYTES]) return false;
  }
  return true;
}

/** The copy may reach into what it writes itself: then it repeats. */
function copyWithin(output: Buffer, to: number, distance: number, length: number): void {
  if (length <= LOOP_BYTES_MAX) {
    for (let place = to; place < to + length; place += 1) output[place] = output[place - distance] ?? 0;
    return;
  }
  let done = Math.min(distance, length);
  output.copyWithin(to, to - distance, to - distance + done);
  // What is there by now is copied as a whole.
  while (done < length) {
    const next = Math.min(done, length - done);
    output.copyWithin(to + done, to, to + next);
    done += next;
  }
}
