export * from '#common/assert.js';
