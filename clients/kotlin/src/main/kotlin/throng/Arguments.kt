// Checks of the arguments that Kotlin's types allow but the native library cannot represent.

package throng

import java.lang.reflect.Modifier
import kotlin.time.Duration

internal fun Long.unsigned(name: String): ULong {
    requireField(this >= 0, "$name is negative: $this")
    return toULong()
}

internal fun Int.unsigned(name: String): UInt = toLong().unsigned(name).toUInt()

internal fun Duration.millis(name: String): ULong {
    requireField(!isNegative(), "$name is negative: $this")
    return inWholeMilliseconds.toULong()
}

/**
 * Refuses text with an unpaired surrogate, for which the bindings would throw an exception that names no argument. It descends into
 * collections and into the records of the bindings, whose fields are named like the arguments.
 */
internal fun <T : Any> T.wellFormed(name: String): T {
    val value: Any = this
    if (value is String) requireField(Charsets.UTF_8.newEncoder().canEncode(value), "$name has an unpaired surrogate")
    if (value is Collection<*>) value.forEach { it?.wellFormed(name) }
    if (value is Map<*, *>) listOf(value.keys, value.values).wellFormed(name)
    if (value.javaClass.name.startsWith("throng.ffi.")) {
        for (field in value.javaClass.declaredFields.filterNot { Modifier.isStatic(it.modifiers) }) {
            field.isAccessible = true
            field.get(value)?.wellFormed(field.name)
        }
    }
    return this
}
