plugins {
    alias(libs.plugins.android.application)
    alias(libs.plugins.compose)
}

android {
    namespace = "throng.sample"
    compileSdk = 37
    defaultConfig {
        minSdk = 26
        targetSdk = 37
        versionCode = 1
        // JNA has more ABIs than throng.
        ndk.abiFilters += listOf("arm64-v8a", "armeabi-v7a", "x86_64")
        resValue("string", "edges", providers.gradleProperty("throng.edges").getOrElse(""))
        resValue("string", "server_name", providers.gradleProperty("throng.serverName").getOrElse(""))
    }
    buildFeatures {
        compose = true
        resValues = true
    }
    buildTypes.named("release") {
        isMinifyEnabled = true
        isShrinkResources = true
        proguardFiles(getDefaultProguardFile("proguard-android-optimize.txt"))
    }
}

dependencies {
    implementation(project(":library")) // in your app: io.github.throng-chat:throng-android
    implementation(platform(libs.compose.bom))
    implementation(libs.compose.material3)
    implementation(libs.activity.compose)
}
