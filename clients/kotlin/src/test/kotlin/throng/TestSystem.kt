package throng

import kotlinx.serialization.json.Json
import kotlinx.serialization.json.jsonArray
import kotlinx.serialization.json.jsonObject
import kotlinx.serialization.json.jsonPrimitive
import org.junit.jupiter.api.Assumptions.assumeTrue
import java.nio.file.Path
import kotlin.io.path.readText

/** A newly started `throng up`. THRONG is the program `throng`, and THRONG_CLUSTER the path of its `cluster.json`. */
class TestSystem {
    private val program = variable("THRONG")
    private val file = Path.of(variable("THRONG_CLUSTER"))
    private val cluster = Json.parseToJsonElement(file.readText()).jsonObject
    private val edges = cluster.getValue("edges").jsonArray

    val edge = edges[0].jsonPrimitive.content
    val ca: Path = Path.of(cluster.getValue("ca_cert").jsonPrimitive.content)

    fun token(user: String): String {
        val signing = ProcessBuilder(program, "token", "--cluster", file.parent.toString(), "--user", user).start()
        return signing.inputReader().readText().trim()
    }

    private fun variable(name: String): String {
        assumeTrue(name in System.getenv(), "$name is not set: `tests/all --test languages` runs these tests")
        return System.getenv(name)
    }
}
