/** A Snappy decoder for table blocks. */
import { malformedBlock } from '../engine/files/corruption.ts';

/** Snappy element types: a literal, or a copy of earlier output with an offset of one, two or four bytes. */
const LITERAL = 0;
const SHORT_COPY = 1;
const COPY = 2;
const COPY_BYTES = 3;
/** From this length code on, the length of a literal is stored in the bytes after the tag. */
const LONG_LITERAL = 60;
/** Above this length, a native memory copy is faster than a loop. */
const LOOP_BYTES_MAX = 128;

/** Decompresses `input`, which excludes Snappy's length prefix. `output` must have exactly the decompressed size. */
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
      // A Snappy copy element covers at most 64 bytes, so a longer copy is a series of equal elements. Merge them.
      for (const each = length; kind === COPY && isRepeated(input, at); at += COPY_BYTES) length += each;
      if (distance < 1 || distance > to) throw malformedBlock(`a Snappy copy at byte ${to} has offset ${distance}`);
      copyWithin(output, to, distance, length);
    }
    to += length;
  }
  if (to !== output.length) throw malformedBlock(`it decompresses to ${to} bytes, not ${output.length}`);
}

/** Returns whether the copy element that ends at `at` is followed by an identical one. */
function isRepeated(input: Buffer, at: number): boolean {
  for (let place = at; place < at + COPY_BYTES; place += 1) {
    if (input[place] !== input[place - COPY_BYTES]) return false;
  }
  return true;
}

/** Copies earlier output to `to`. If source and destination overlap, the copied pattern repeats. */
function copyWithin(output: Buffer, to: number, distance: number, length: number): void {
  if (length <= LOOP_BYTES_MAX) {
    for (let place = to; place < to + length; place += 1) output[place] = output[place - distance] ?? 0;
    return;
  }
  let done = Math.min(distance, length);
  output.copyWithin(to, to - distance, to - distance + done);
  // Double the copied pattern in each step.
  while (done < length) {
    const next = Math.min(done, length - done);
    output.copyWithin(to + done, to, to + next);
    done += next;
  }
}
