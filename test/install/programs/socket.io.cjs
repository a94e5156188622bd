const { Membership } = require('rollcall')
const { clusterAdapter } = require('rollcall-socket.io')
const { Server } = require('socket.io')

new Server().adapter(clusterAdapter(new Membership({ bind: '127.0.0.1:0' })))
process.exit() // The adapter has a timer.
