export default {
  server: {
    // The server allows this origin in src/web.rs.
    host: "127.0.0.1",
    port: 5173,
    strictPort: true,
    // The plain key "/rpc" would also match the files of the runtime, in /rpcnet.
    proxy: { "^/(rpc|login|logout)($|[?])": { target: "http://127.0.0.1:7480", ws: true } },
  },
};
