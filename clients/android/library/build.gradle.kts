plugins {
    alias(libs.plugins.android.library)
    `maven-publish`
}

group = "io.github.throng-chat"
version = file("../../../Cargo.toml").readText().substringAfter("[workspace.package]\nversion = \"").substringBefore('"')

// clients/kotlin/android.sh writes the generated bindings and the native libraries here.
val native = file(providers.gradleProperty("throng.native").getOrElse("../../kotlin/target/android"))

android {
    namespace = "io.github.throngchat.throng"
    compileSdk = 37
    defaultConfig {
        minSdk = 26
        aarMetadata.minCompileSdk = 26
        consumerProguardFiles("consumer-rules.pro")
    }
    compileOptions {
        sourceCompatibility = JavaVersion.VERSION_11
        targetCompatibility = JavaVersion.VERSION_11
    }
    sourceSets.named("main") {
        kotlin.directories += listOf("../../kotlin/src/main/kotlin", "$native/bindings")
        jniLibs.directories += "$native/jni"
    }
    publishing.singleVariant("release") { withSourcesJar() }
}

// Part of the JVM names of internal members, as in the SDK's jar.
kotlin.compilerOptions.moduleName = "throng"

dependencies {
    api(libs.coroutines)
    implementation(variantOf(libs.jna) { artifactType("aar") })
    implementation(libs.lifecycle.process)
    implementation(libs.work)
}

val verifyNativeLibraries by tasks.registering {
    description = "Fails unless each ABI has a native library that was linked with the NDK."
    val elfMachines = mapOf("arm64-v8a" to 183, "armeabi-v7a" to 40, "x86_64" to 62).mapKeys { native.resolve("jni/${it.key}/libthrong_ffi.so") }
    doLast {
        for ((library, machine) in elfMachines) {
            val elf = if (library.isFile) library.readText(Charsets.ISO_8859_1) else ""
            // The NDK's startup code adds this section.
            check(".note.android.ident" in elf && elf[18].code == machine) { "$library is not an NDK build. Run clients/kotlin/android.sh." }
        }
    }
}
tasks.named { it == "bundleReleaseAar" }.configureEach { dependsOn(verifyNativeLibraries) }

publishing {
    repositories.maven(native.resolveSibling("android-repository")) { name = "build" }
    publications.register<MavenPublication>("release") {
        artifactId = "throng-android"
        afterEvaluate { from(components["release"]) }
        pom {
            name = "throng for Android"
            description = "The SDK of throng, group chat without a member limit"
            licenses { for (id in listOf("MIT", "Apache-2.0")) license { name = id } }
        }
    }
}
