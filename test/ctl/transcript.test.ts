import { expect, it } from 'vitest';
import { maskMeasurements } from './transcript.ts';

it.each(['1234567890123456', '123456789012345d'])('a transcript does not mask the ID %s as a measurement', (id) => {
  expect(maskMeasurements(`${id}\n600\n3d`)).toBe(`${id}\nN\nTIME`);
});
