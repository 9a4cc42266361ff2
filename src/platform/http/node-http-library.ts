// An `import` of `node:http` reads all its exports. In newer versions of Node.js these include `WebSocket`, whose
// getter loads undici and `node:http2`.
export const { createServer, METHODS, STATUS_CODES } = process.getBuiltinModule('node:http');
