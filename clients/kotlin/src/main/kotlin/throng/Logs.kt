package throng

import throng.ffi.nextLog
import throng.ffi.setLogLevel
import kotlin.concurrent.thread

/** The severity of a [LogRecord], highest first. */
enum class LogLevel {
    ERROR,
    WARNING,
    INFO,
    DEBUG,
}

/** A log line of the module [target]. It contains neither tokens nor message texts. */
data class LogRecord(
    val level: LogLevel,
    val target: String,
    val message: String,
)

/**
 * Passes the logs of all clients, down to [level], to [handler]; null turns logging off. The handler runs on a thread of its own, and its
 * exceptions are ignored. If it is too slow, records are dropped and counted.
 */
fun setLogHandler(level: LogLevel = LogLevel.INFO, handler: ((LogRecord) -> Unit)?) {
    synchronized(LogThread) {
        LogThread.handler = handler
        setLogLevel(handler?.let { throng.ffi.LogLevel.valueOf(level.name) })
    }
}

private object LogThread {
    @Volatile
    var handler: ((LogRecord) -> Unit)? = null

    init {
        thread(isDaemon = true, name = "throng-logs") {
            while (true) {
                val record = nextLog()
                runCatching { handler?.invoke(LogRecord(LogLevel.valueOf(record.level.name), record.target, record.message)) }
            }
        }
    }
}
