export * from '#common/deferred.js';
