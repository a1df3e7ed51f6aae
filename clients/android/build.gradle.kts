plugins {
    alias(libs.plugins.android.application) apply false
    alias(libs.plugins.android.library) apply false
    alias(libs.plugins.compose) apply false
    // Selects the compiler of the Android plugin's built-in Kotlin support.
    alias(libs.plugins.kotlin) apply false
}
